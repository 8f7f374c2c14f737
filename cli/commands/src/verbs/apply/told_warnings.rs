//! Warnings about fields, each once for a whole command. The same of every object would bury the rest.

use std::collections::BTreeSet;

/// The warnings that were told, without the paths of their fields.
#[derive(Debug, Default)]
pub(crate) struct ToldWarnings(BTreeSet<String>);

impl ToldWarnings {
    /// Those warnings about an object that were not told about another one.
    pub(crate) fn news(&mut self, mut warnings: Vec<String>) -> Vec<String> {
        warnings.retain(|warning| about_field(warning).is_none_or(|text| self.0.insert(text.to_owned())));
        warnings
    }
}

/// `image is ignored` of `spec.template.spec.containers.image is ignored`; `None` for a warning that is not about the spec.
fn about_field(warning: &str) -> Option<&str> {
    let path = warning.split([' ', ':']).next()?;
    if path == "spec" {
        return Some(warning);
    }
    let field = path.strip_prefix("spec.")?;
    let parents = field.rfind('.').map_or(0, |dot| dot + 1);
    Some(&warning["spec.".len() + parents..])
}

#[cfg(test)]
mod tests {
    use super::ToldWarnings;

    #[test]
    fn a_field_is_named_for_the_first_object_only() {
        let mut told = ToldWarnings::default();
        let mut news = |warnings: &[&str]| {
            let warnings = warnings.iter().map(|warning| (*warning).to_owned());
            told.news(warnings.collect()).join("; ")
        };
        let ignored = "spec.template.spec.containers.image is ignored: x";
        assert_eq!(
            news(&[ignored, "it is being deleted"]),
            format!("{ignored}; it is being deleted")
        );
        assert_eq!(
            news(&[
                "spec.jobTemplate.spec.template.spec.containers.image is ignored: x",
                "it is being deleted"
            ]),
            "it is being deleted"
        );
        assert_eq!(
            news(&["spec.subdomain is ignored: x"]),
            "spec.subdomain is ignored: x"
        );
    }
}
