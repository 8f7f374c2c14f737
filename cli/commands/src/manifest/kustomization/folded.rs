//! Kustomize prints a block after `>` and reads it again, which changes some of its line breaks. Bosun imitates that for resources.

use super::Unsupported;
use super::document::Document;
use anyhow::{Result, bail};
use bosun_yaml::{YamlContent, YamlNode, YamlStyle};

/// Why Bosun leaves a text to an installed Kustomize.
pub(super) const UNSURE: &str = "Kustomize may change the line breaks of a block after >; write | instead";

/// Gives the blocks of a resource the text that Kustomize prints.
pub(super) fn imitate(document: &mut Document) -> Result<()> {
    if document.is_item {
        return refuse_changes(document);
    }
    for (pointer, text) in changes(&document.tree, "") {
        if let Some(value) = document.json.pointer_mut(&pointer) {
            *value = text.into();
        }
    }
    Ok(())
}

/// Refuses a document with a block that changes, where Bosun cannot tell whether the block keeps its style.
pub(super) fn refuse_changes(document: &Document) -> Result<()> {
    if let Some((pointer, _)) = changes(&document.tree, "").first() {
        bail!(Unsupported(format!("{}: {pointer}: {UNSURE}", document.position)));
    }
    Ok(())
}

/// The JSON pointer and the new text of each block that changes.
fn changes(node: &YamlNode, pointer: &str) -> Vec<(String, String)> {
    let mut found = Vec::new();
    // Kustomize writes the annotations of the object anew, in another style.
    if pointer == "/metadata/annotations" {
        return found;
    }
    let block = node.text().filter(|_| node.style == YamlStyle::Folded);
    found.extend(block.and_then(changed).map(|text| (pointer.to_owned(), text)));
    if let YamlContent::Sequence(items) = &node.content {
        for (index, item) in items.iter().enumerate() {
            found.extend(changes(item, &format!("{pointer}/{index}")));
        }
    }
    for field in node.fields() {
        let name = field.name.replace('~', "~0").replace('/', "~1");
        found.extend(changes(&field.value, &format!("{pointer}/{name}")));
    }
    found
}

/// What Kustomize makes of the text of a block, if that differs. A line break must be printed twice if the next line is not indented,
/// but Kustomize looks at the first line instead of the next one.
pub(super) fn changed(text: &str) -> Option<String> {
    // Kustomize prints such a text in quotes.
    if text.contains(" \n") || text.ends_with(' ') || text.chars().any(|char| char > '\u{ffff}') {
        return None;
    }
    let is_flush = |text: &str| {
        text.trim_start_matches('\n')
            .starts_with(|first: char| !matches!(first, ' ' | '\t'))
    };
    let (mut printed, mut rest) = (String::new(), text);
    while let Some((line, after)) = rest.split_once('\n') {
        printed.push_str(line);
        printed.push_str(
            match (
                is_flush(line) && !after.is_empty(),
                is_flush(text),
                is_flush(after),
            ) {
                (true, true, false) => "\n\n",
                (true, false, true) if after.starts_with('\n') => "",
                (true, false, true) => " ",
                _ => "\n",
            },
        );
        rest = after;
    }
    printed.push_str(rest);
    (printed != text).then_some(printed)
}
