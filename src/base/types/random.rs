//! Random numbers that are the same on every machine, for the placement of replicas and for tests.

/// The generator SplitMix64.
#[derive(Clone, Debug)]
pub struct Random(u64);

impl Random {
    pub fn new(seed: u64) -> Random {
        Random(seed)
    }

    #[allow(clippy::should_implement_trait, reason = "the numbers never end")]
    pub fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    /// A number below `end`, or 0.
    pub fn below<N: TryInto<u64> + TryFrom<u64> + Default>(&mut self, end: N) -> N {
        let end = end.try_into().unwrap_or(0).max(1);
        N::try_from(self.next() % end).unwrap_or_default()
    }

    pub fn shuffle<T>(&mut self, items: &mut [T]) {
        for last in (1..items.len()).rev() {
            items.swap(last, self.below(last + 1));
        }
    }
}

#[cfg(debug_assertions)]
impl Random {
    fn slice() -> Option<u64> {
        std::env::var("KLAMM_TEST_SLICE").ok().map(|slice| slice.parse().expect("the slice is a number"))
    }

    /// The first of `count` seeds for a generator whose runs repeat each other. CI moves on with `KLAMM_TEST_SLICE`.
    pub fn slice_start(count: u64) -> u64 {
        Random::slice().unwrap_or(0) * count
    }

    /// Returns `KLAMM_TEST_SEED` or else `default`, and prints it.
    pub fn seed_or(default: u64) -> u64 {
        let seed = std::env::var("KLAMM_TEST_SEED").map_or(default, |seed| seed.parse().expect("the seed is a number"));
        println!("KLAMM_TEST_SEED={seed}");
        seed
    }

    /// A seed that differs between runs, unless `KLAMM_TEST_SEED` or `KLAMM_TEST_SLICE` is set.
    pub fn varying_seed() -> u64 {
        let now = || std::time::UNIX_EPOCH.elapsed().map_or(1, |time| time.as_millis() as u64);
        Random::seed_or(Random::slice().map_or_else(now, |slice| slice * 1000))
    }

    /// One of the independent streams of a seed.
    pub fn stream(seed: u64, stream: u64) -> Random {
        Random(seed.wrapping_add(stream.wrapping_mul(0xd1b5_4a32_d192_ed03)))
    }

    pub fn one_in(&mut self, chances: usize) -> bool {
        self.below(chances) == 0
    }

    pub fn pick<'a, T>(&mut self, choices: &'a [T]) -> &'a T {
        &choices[self.below(choices.len())]
    }
}
