//! Owns the comparison of two texts line by line, in the form that `diff -u` prints.

use similar::algorithms::{Capture, Compact, Replace, myers};
use similar::{ChangeTag, DiffOp, DiffableStr as _, group_diff_ops};

/// How many unchanged lines are shown around a change.
const CONTEXT: usize = 3;

/// The changes with the lines around them, each hunk below a line with its position in both texts. Empty for equal texts.
pub(crate) fn unified(old: &str, new: &str) -> Vec<String> {
    let old_lines = old.tokenize_lines();
    let new_lines = new.tokenize_lines();
    let mut text = Vec::new();
    for hunk in group_diff_ops(steps(&old_lines, &new_lines), CONTEXT) {
        // With a length of 1, too, which the library's own header leaves out.
        let [old, new] = [DiffOp::old_range, DiffOp::new_range].map(|range_of| {
            let length: usize = hunk.iter().map(|step| range_of(step).len()).sum();
            let before = hunk.first().map_or(0, |step| range_of(step).start);
            format!("{},{length}", before + usize::from(length > 0))
        });
        text.push(format!("@@ -{old} +{new} @@"));
        text.extend(
            hunk.iter()
                .flat_map(|step| step.iter_changes(&old_lines, &new_lines))
                .map(|change| {
                    let sign = match change.tag() {
                        ChangeTag::Equal => ' ',
                        ChangeTag::Delete => '-',
                        ChangeTag::Insert => '+',
                    };
                    format!("{sign}{}", change.value().trim_end_matches('\n'))
                }),
        );
    }
    text
}

/// The steps from the old lines to the new lines, by the algorithm of Myers. `similar::TextDiff` chooses an algorithm at run time, so
/// it would compile all of them into the program, several times each.
fn steps<'a>(old: &[&'a str], new: &[&'a str]) -> Vec<DiffOp> {
    let mut hook = Compact::new(Replace::new(Capture::new()), old, new);
    let Ok(()) = myers::diff(&mut hook, old, 0..old.len(), new, 0..new.len());
    hook.into_inner().into_inner().into_ops()
}

#[cfg(test)]
mod tests {
    use super::unified;

    #[test]
    fn only_changes_and_their_surroundings_are_shown() {
        let old: Vec<String> = (1..=30).map(|number| format!("{number}\n")).collect();
        let old = old.concat();
        let new = old.replace("\n10\n", "\nten\n").replace("\n28\n", "\n28\nnew\n");
        let expected = "\
@@ -7,7 +7,7 @@
 7
 8
 9
-10
+ten
 11
 12
 13
@@ -26,5 +26,6 @@
 26
 27
 28
+new
 29
 30";
        assert_eq!(unified(&old, &new).join("\n"), expected);
        assert!(unified(&old, &old).is_empty());
    }

    #[test]
    fn texts_may_be_empty_or_differ_in_order() {
        assert_eq!(unified("", "a\nb\n"), ["@@ -0,0 +1,2 @@", "+a", "+b"]);
        assert_eq!(unified("a\n", ""), ["@@ -1,1 +0,0 @@", "-a"]);
        assert_eq!(unified("a\nb\n", "b\na\n"), ["@@ -1,2 +1,2 @@", "+b", " a", "-b"]);
    }
}
