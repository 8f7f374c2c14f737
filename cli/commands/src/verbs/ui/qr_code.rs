//! Draws a QR code in the terminal, so that nobody has to type a long link into a phone.

use qrcodegen::{QrCode, QrCodeEcc};

/// The white border that readers need, in squares. Source: ISO/IEC 18004.
const MARGIN: i32 = 4;
/// Black on white, whatever the colours of the terminal are.
const COLOURS: &str = "\u{1b}[38;5;16;48;5;231m";
const RESET: &str = "\u{1b}[0m";

/// The lines of the code, each with two rows of squares. `None` if the text is too long.
pub(super) fn lines(text: &str) -> Option<Vec<String>> {
    let code = QrCode::encode_text(text, QrCodeEcc::Low).ok()?;
    let edge = -MARGIN..code.size() + MARGIN;
    let square = |x: i32, y: i32| match (code.get_module(x, y), code.get_module(x, y + 1)) {
        (true, true) => '█',
        (true, false) => '▀',
        (false, true) => '▄',
        (false, false) => ' ',
    };
    let line = |y: i32| {
        let squares: String = edge.clone().map(|x| square(x, y)).collect();
        format!("{COLOURS}{squares}{RESET}")
    };
    Some(edge.clone().step_by(2).map(line).collect())
}

#[cfg(test)]
mod tests {
    use super::{COLOURS, lines};

    #[test]
    fn a_link_fits_into_a_small_terminal() {
        let link = format!("https://192.168.100.100:7600/ui/#link={}", "0f".repeat(20));
        let lines = lines(&link).unwrap();
        assert!(lines.len() <= 23, "{}", lines.len());
        // The corner that all codes have, behind two empty lines.
        assert!(
            lines[2].starts_with(&format!("{COLOURS}    █▀▀▀▀▀█ ")),
            "{}",
            lines[2]
        );
    }
}
