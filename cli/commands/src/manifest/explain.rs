//! Explains a server's refusal in terms of the file: each cause with the line of its field.

use super::ManifestObject;
use anyhow::anyhow;
use bosun_client::{ApiError, Cause};

impl ManifestObject {
    /// An error about this object, with its location in the files; the causes of a refusal with their own lines.
    pub fn explain(&self, error: anyhow::Error) -> anyhow::Error {
        match error.downcast_ref() {
            Some(ApiError::Refused(refusal))
                if refusal.causes.iter().any(|cause| !cause.field.is_empty()) =>
            {
                anyhow!(self.told(&refusal.causes))
            }
            _ => error.context(self.location()),
        }
    }

    fn told(&self, causes: &[Cause]) -> String {
        let name = self.reference();
        if let [cause] = causes {
            return format!(
                "{}: {name}: {}",
                self.location_of(&cause.field),
                self.said_of(cause)
            );
        }
        let line = |cause: &Cause| format!("\n  {}: {}", self.location_of(&cause.field), self.said_of(cause));
        let lines: Vec<String> = causes.iter().map(line).collect();
        format!("{name} is not valid:{}", lines.concat())
    }

    /// The field, what is wrong with it, and what in the file has probably led to that.
    fn said_of(&self, Cause { field, message, .. }: &Cause) -> String {
        let reason = self.text_of(field).and_then(bosun_yaml::likely_cause);
        let reason = reason.map_or_else(String::new, |reason| format!(" ({reason})"));
        format!("{field}: {message}{reason}")
    }
}

#[cfg(test)]
mod tests {
    use crate::manifest::tests::objects;
    use bosun_client::{ApiError, ApiRefusal, Cause};

    #[test]
    fn causes_have_the_lines_of_their_fields() {
        let text = "apiVersion: v1\nkind: Pod\nmetadata:\n  name: a\nspec:\n  containers:\n  - name: x\n";
        let objects = objects(text);
        let explain = |fields: &[&str]| {
            let cause = |field: &&str| Cause {
                message: "is wrong".to_owned(),
                field: (*field).to_owned(),
                ..Cause::default()
            };
            let causes = fields.iter().map(cause).collect();
            let refusal = ApiRefusal {
                message: "no".to_owned(),
                causes,
                ..ApiRefusal::default()
            };
            objects[0].explain(ApiError::Refused(Box::new(refusal)).into())
        };
        let one = explain(&["spec.containers[0].name"]).to_string();
        assert_eq!(one, "x.yaml:7: pod/a: spec.containers[0].name: is wrong");
        let two = explain(&["spec.containers[0].image", "metadata.name"]).to_string();
        assert_eq!(
            two,
            "pod/a is not valid:\n  x.yaml:7: spec.containers[0].image: is wrong\n  x.yaml:4: metadata.name: is wrong"
        );
        assert_eq!(crate::failure::render(&explain(&[])), "x.yaml:1: pod/a: no");
    }

    #[test]
    fn a_template_that_was_not_rendered_is_named() {
        let text = "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: \"{{ .Values.name }}-x\"\n";
        let cause = Cause {
            message: "is no name".to_owned(),
            field: "metadata.name".to_owned(),
            ..Cause::default()
        };
        let refusal = ApiRefusal {
            causes: vec![cause],
            ..ApiRefusal::default()
        };
        let error = objects(text)[0].explain(ApiError::Refused(Box::new(refusal)).into());
        let told = error.to_string();
        assert!(
            told.contains("is no name ({{ .Values.name }} belongs to a template"),
            "{told}"
        );
    }
}
