//! Checks the values of the Helm chart: `mesh` as a file, and `keys` as the control plane would under that `mesh`.

use std::path::PathBuf;

use tidegate_config::{Environment, Secrets, chart};
use tidegate_spec::Scope;
use tidegate_spec::document::Problem;
use tidegate_spec::fault::EdgeFacts;

use super::Checked;

pub(super) fn check(files: &[PathBuf], secrets: Secrets) -> Checked {
    let (values, own) = match chart::read(files) {
        Ok(read) => read,
        Err(report) => return Checked { report: *report, ..Checked::default() },
    };
    // Another file or release has what the rest refers to.
    if !values.has_mesh() {
        return Checked { report: own, ..Checked::default() };
    }

    let (config, mut report) = values.config(&Environment::of_process(), secrets, tidegate_edge::check);
    let mut faults = Vec::new();
    let mut references = Vec::new();
    if let Some(config) = &config {
        let findings = tidegate_edge::auth::find_faults(&config.mesh, &EdgeFacts::default());
        values.add_faults_of_mesh(&findings.faults, &mut report);
        let names: Vec<&str> = values.keys.keys().map(String::as_str).collect();
        references = values.check_references(&names, &|_| true, &config.mesh, &findings).problems;
        faults = findings.faults;
    }
    report.deny_faults(Scope::Whole);
    chart::add_prefix_of_mesh(&mut report);
    report.problems.extend(own.problems.into_iter().chain(references));
    if values.is_demo {
        let soften = |problem: Problem| if problem.is_unknown_name { problem.warning().help("unless the demo has it") } else { problem };
        report.problems = report.problems.into_iter().map(soften).collect();
    }
    report.tidy();
    Checked { config, report, faults, keys: values.keys.len() }
}
