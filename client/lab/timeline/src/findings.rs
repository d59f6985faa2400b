//! The results of the checks of the user's program.

use serde::Serialize;

use crate::Period;

/// The result of a check, or of all checks of the cluster or the program.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Judgement {
    Passed,
    Failed,
    /// There was nothing to examine, or too little.
    NotJudged,
}

/// A check of the user's program.
#[derive(Debug, Clone, Serialize)]
pub struct ProgramCheck {
    /// The option that has asked for it, such as `--unique orders`.
    pub name: String,
    pub result: Judgement,
    /// What the check has examined, or why it could not.
    pub counted: String,
    /// Present if the check has failed.
    pub finding: Option<Finding>,
}

impl ProgramCheck {
    /// A check that has run.
    pub fn judged(name: String, counted: String, finding: Option<Finding>) -> Self {
        Self { name, result: if finding.is_some() { Judgement::Failed } else { Judgement::Passed }, counted, finding }
    }

    /// A check that could not run, for this reason.
    pub fn not_judged(name: String, reason: String) -> Self {
        Self { name, result: Judgement::NotJudged, counted: reason, finding: None }
    }
}

/// A mistake of the user's program.
#[derive(Debug, Clone, Serialize)]
pub struct Finding {
    /// For example "3 entries of orders were appended more than once".
    pub problem: String,
    /// What to change in the program.
    pub advice: String,
    /// The first occurrences.
    pub cases: Vec<Case>,
}

/// One occurrence of a mistake.
#[derive(Debug, Clone, Serialize)]
pub struct Case {
    /// For example "order=17".
    pub subject: String,
    /// The ids of the entries.
    pub entries: Vec<String>,
    #[serde(flatten)]
    pub period: Period,
    /// The description of the fault at that time.
    pub fault: Option<String>,
}

impl Judgement {
    /// How a list of checks shows it: the word, and its class in the style sheet.
    pub(crate) fn look(self) -> (&'static str, &'static str) {
        match self {
            Self::Passed => ("ok", "good"),
            Self::Failed => ("FAILED", "bad"),
            Self::NotJudged => ("?", "plain"),
        }
    }
}
