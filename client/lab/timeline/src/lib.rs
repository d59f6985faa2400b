//! The report of a run under faults. `millstream dev chaos` and the simulation fill a [`Timeline`], and write it as a page of HTML
//! or as text. All times are milliseconds since the start of the run.

mod chart;
mod findings;
mod model;
mod operations;
mod page;
mod period;
mod program;
mod starvation;
mod terminal;
#[cfg(test)]
mod tests;
mod traffic;
mod verdict;
mod words;

pub use findings::{Case, Finding, Judgement, ProgramCheck};
pub use model::{
    CheckResult, Failure, Fault, FaultKind, GroupActivity, Lane, NodeState, Program, StreamActivity, Timeline,
};
pub use period::Period;

impl Timeline {
    /// A page that needs no other file.
    pub fn html(&self) -> String {
        page::render(self)
    }

    /// The short version for a terminal.
    pub fn text(&self) -> String {
        terminal::render(self)
    }
}
