//! Checks the text of a Protobuf schema before it is compiled. The compiler recurses without a limit, and repeats the names of outer
//! messages in every inner name.

/// Of messages and of option values.
pub(super) const DEPTH_MAX: usize = 32;
/// The parts of one name.
pub(super) const PARTS_MAX: usize = 32;
/// A name together with those of the messages around it.
pub(super) const NAME_BYTES_MAX: usize = 2000;
pub(super) const DECLARATIONS_MAX: usize = 50_000;
/// The reserved ranges of one message or enum, and those for its extensions.
pub(super) const RANGES_MAX: usize = 1000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Excess {
    #[error("it is nested deeper than {DEPTH_MAX} levels")]
    Depth,
    #[error("a name has more than {PARTS_MAX} parts or {NAME_BYTES_MAX} bytes")]
    Name,
    #[error("it has more than {DECLARATIONS_MAX} declarations")]
    Declarations,
    #[error("its full names together have more than {0} bytes")]
    Names(usize),
    #[error("a message or enum has overlapping ranges of numbers, or more than {RANGES_MAX} of them")]
    Ranges,
    #[error("a comment contains /*")]
    NestedComment,
}

pub(super) fn check(text: &str) -> Result<(), Excess> {
    let mut rest = text.as_bytes();
    // Each open bracket's closing one, and the length of the names before it.
    let mut open: Vec<(u8, usize)> = Vec::new();
    let mut declarations = 0;
    let mut name_bytes = 0;
    let mut parts = 0;
    while let Some((&byte, after)) = rest.split_first() {
        rest = after;
        match byte {
            b'/' if rest.starts_with(b"*") => {
                let length = memchr::memmem::find(&rest[1..], b"*/").map_or(rest.len(), |at| at + 3);
                let (comment, after) = rest.split_at(length);
                // The compiler refuses it too, but only after it has parsed the rest in another way.
                if memchr::memmem::find(comment, b"/*").is_some() {
                    return Err(Excess::NestedComment);
                }
                rest = after;
            }
            b'/' if rest.starts_with(b"/") => rest = after_line(rest),
            b'#' => rest = after_line(rest),
            b'"' | b'\'' => rest = after_string(rest, byte),
            b'{' | b'<' | b';' | b',' | b':' => {
                if matches!(byte, b'{' | b'<') {
                    let outer = open.last().map_or(0, |(_, bytes)| *bytes);
                    open.push((if byte == b'{' { b'}' } else { b'>' }, outer + name_bytes));
                }
                declarations += usize::from(matches!(byte, b'{' | b';' | b','));
                name_bytes = 0;
                parts = 0;
            }
            b'}' | b'>' => {
                open.pop_if(|(closing, _)| *closing == byte);
            }
            b'.' => parts += 1,
            _ => name_bytes += usize::from(!byte.is_ascii_whitespace()),
        }
        if open.len() > DEPTH_MAX {
            return Err(Excess::Depth);
        }
        if parts > PARTS_MAX || open.last().map_or(0, |(_, bytes)| *bytes) + name_bytes > NAME_BYTES_MAX {
            return Err(Excess::Name);
        }
        if declarations > DECLARATIONS_MAX {
            return Err(Excess::Declarations);
        }
    }
    Ok(())
}

fn after_line(text: &[u8]) -> &[u8] {
    &text[memchr::memchr(b'\n', text).unwrap_or(text.len())..]
}

/// For the compiler, a string also ends with its line.
fn after_string(mut text: &[u8], quote: u8) -> &[u8] {
    loop {
        text = match text {
            [] | [b'\n', ..] => return text,
            [first, rest @ ..] if *first == quote => return rest,
            [b'\\', b'\\' | b'"' | b'\'', rest @ ..] | [_, rest @ ..] => rest,
        };
    }
}
