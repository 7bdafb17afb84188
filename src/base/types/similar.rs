//! Finds the name that a user probably meant.

/// A comparison takes quadratic time, and a group ID can have 32,767 bytes.
const BYTES_MAX: usize = 255;

/// The most similar name, if at most a third of the characters differ by more than their case. `None` if `name` itself is known.
pub fn most_similar<'a>(name: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let lower = name.to_lowercase();
    let known = known.into_iter().filter(|known| name.len().max(known.len()) <= BYTES_MAX);
    let ranked = known.map(|known| (strsim::osa_distance(&lower, &known.to_lowercase()), known != name, known));
    let (distance, differs, nearest) = ranked.min()?;
    let length = name.chars().count();
    (differs && distance < length && distance <= length.div_ceil(3)).then_some(nearest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn very_long_names_are_not_compared() {
        assert_eq!(most_similar(&"x".repeat(301), ["x".repeat(300).as_str()]), None);
    }

    #[test]
    fn a_similar_name_is_suggested() {
        let similar = |name| most_similar(name, ["billing", "audit", "a"]);
        assert_eq!(["biling", "BILLING", "adit"].map(similar), ["billing", "billing", "audit"].map(Some));
        assert_eq!(["payments", "", "b", "audit"].map(similar), [None; 4]);
    }
}
