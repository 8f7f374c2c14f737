//! The command of an exec stream, as text and as bytes.

use bosun_proto::api::DialogueStart;
use bytes::Bytes;

#[test]
fn a_command_stays_as_it_is_and_older_readers_never_run_another() {
    let start = |words: &[&'static [u8]]| {
        let words = words.iter().copied().map(Bytes::from_static);
        DialogueStart::default().with_words(words.collect())
    };
    let text = start(&[b"ls", "\u{e4}".as_bytes()]);
    assert_eq!(
        (text.command.join(" "), text.command_bytes.len()),
        ("ls \u{e4}".to_owned(), 0)
    );
    assert_eq!(text.words(), ["ls".as_bytes(), "\u{e4}".as_bytes()]);
    let bytes = start(&[b"ls", b"\xe4"]);
    assert_eq!(bytes.words(), [&b"ls"[..], b"\xe4"]);
}
