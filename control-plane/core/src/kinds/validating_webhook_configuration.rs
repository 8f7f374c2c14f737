//! The rules of ValidatingWebhookConfigurations. Most are in [`admission_webhook`].

use bosun_proto::admissionregistration_v1::ValidatingWebhookConfiguration;
use bosun_proto::{Resource, Time};

use super::admission_webhook::{self, Webhook};
use super::{Column, Rules, age};
use crate::field_error::FieldError;

impl Rules for ValidatingWebhookConfiguration {
    fn fill_defaults(&mut self) {
        for hook in &mut self.webhooks {
            admission_webhook::fill_defaults!(hook);
        }
    }

    fn validate(&self) -> Vec<FieldError> {
        admission_webhook::validate(&webhooks(self))
    }

    const COLUMNS: &'static [Column] = &[Column::new("Webhooks"), Column::new("Age")];

    fn cells(&self, now: Time) -> Vec<String> {
        vec![
            self.webhooks.len().to_string(),
            age::since(self.metadata().creation_timestamp, now),
        ]
    }
}

pub(super) fn webhooks(configuration: &ValidatingWebhookConfiguration) -> Vec<Webhook<'_>> {
    let all = configuration.webhooks.iter();
    all.map(|hook| admission_webhook::view!(hook, None)).collect()
}
