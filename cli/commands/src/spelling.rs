//! Finds the known word that a misspelt one was probably meant to be.

/// The known word nearest to a misspelt one, when it is near enough to be worth suggesting.
pub(crate) fn nearest<'known>(
    word: &str,
    known: impl IntoIterator<Item = &'known str>,
) -> Option<&'known str> {
    let allowed = 1 + word.chars().count() / 4;
    let ranked = known
        .into_iter()
        .map(|candidate| (distance(word, candidate), candidate));
    ranked
        .filter(|(distance, _)| *distance <= allowed)
        .min()
        .map(|(_, candidate)| candidate)
}

/// Edits (insert, remove, replace, swap of neighbours) from one word to the other, ignoring case.
fn distance(from: &str, to: &str) -> usize {
    strsim::osa_distance(&from.to_lowercase(), &to.to_lowercase())
}

#[cfg(test)]
mod tests {
    use super::nearest;

    #[test]
    fn guesses() {
        let known = ["image", "imagePullPolicy", "command", "name", "restartPolicy"];
        let cases = [
            ("imagee", Some("image")),
            ("Image", Some("image")),
            ("comand", Some("command")),
            ("nmae", Some("name")),
            ("restart_policy", Some("restartPolicy")),
            ("restrtPolicy", Some("restartPolicy")),
            ("xyz", None),
            ("", None),
        ];
        for (word, expected) in cases {
            assert_eq!(nearest(word, known), expected, "{word}");
        }
    }
}
