//! PodTemplates: defaults, checks, columns. Only other programs read them.

use bosun_proto::core_v1::PodTemplate;
use bosun_proto::meta_v1::LabelSelector;
use bosun_proto::scalars::Time;

use super::pod::validation::check_template;
use super::{Column, Rules, unenforced, workload};
use crate::field_error::FieldError;
use crate::validation::check::Check;

impl Rules for PodTemplate {
    fn fill_defaults(&mut self) {
        workload::fill_defaults(self.template.as_mut());
    }

    fn validate(&self) -> Vec<FieldError> {
        Check::collect(|check| match &self.template {
            Some(template) => check.at("template", |check| check_template(check, template)),
            None => check.required("template", "describe the pods"),
        })
    }

    fn warnings(&self) -> Vec<String> {
        let spec = self
            .template
            .as_ref()
            .and_then(|template| template.spec.as_deref());
        spec.map_or_else(Vec::new, |spec| unenforced::of_pod(spec, "template.spec"))
    }

    const COLUMNS: &'static [Column] = &[
        Column::new("Containers"),
        Column::new("Images"),
        Column::new("Pod Labels"),
    ];

    fn cells(&self, _now: Time) -> Vec<String> {
        let metadata = self
            .template
            .as_ref()
            .and_then(|template| template.metadata.as_ref());
        let labels = metadata.map(|metadata| LabelSelector {
            match_labels: (*metadata.labels).clone(),
            ..LabelSelector::default()
        });
        workload::cells(self.template.as_ref(), labels.as_ref()).into()
    }
}
