//! Writes `bosun/api/v1/object.proto` from the kind table, so that no kind has to be named twice.

use std::collections::BTreeSet;
use std::fmt::Write;

/// What the schema needs of a line of the kind table.
struct Row {
    number: u32,
    kind: &'static str,
    field: &'static str,
    group: &'static str,
    version: &'static str,
}

macro_rules! rows {
    ($($number:literal $kind:ident $field:ident $group:ident::$version:ident $parts:ident $info:tt;)*) => {
        [$(Row {
            number: $number,
            kind: crate::kinds::kind_name!($kind),
            field: stringify!($field),
            group: stringify!($group),
            version: stringify!($version),
        }),*]
    };
}

/// The text of the file.
pub(crate) fn text() -> Result<String, std::fmt::Error> {
    let (mut imports, mut numbers, mut fields) = (BTreeSet::new(), String::new(), String::new());
    for row in for_each_kind!(rows) {
        let Row {
            number,
            kind,
            field,
            group,
            version,
        } = row;
        imports.insert(format!(
            "import \"k8s/io/api/{group}/{version}/{group}.proto\";\n"
        ));
        writeln!(numbers, "  {} = {number};", field.to_uppercase())?;
        writeln!(
            fields,
            "    k8s.io.api.{group}.{version}.{kind} {field} = {number};"
        )?;
    }
    let imports: String = imports.into_iter().collect();
    Ok(format!(
        "{}syntax = \"proto3\";\n\npackage bosun.api.v1;\n\n{imports}\n\
         option go_package = \"bosun.dev/proto/bosun/api/v1;apiv1\";\noption java_package = \"bosun.api.v1\";\n\n\
         // The kinds Bosun knows. The numbers are those of the fields of Object and are never reused.\n\
         enum Kind {{\n  KIND_UNSPECIFIED = 0;\n{numbers}}}\n\n\
         // One object of any kind: what clients exchange, what the log and the snapshots hold.\n\
         message Object {{\n  oneof kind {{\n{fields}  }}\n}}\n",
        super::HEADER
    ))
}
