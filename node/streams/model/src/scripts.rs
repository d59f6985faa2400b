//! The log entry with the effects of scripts.

use millstream_streams::*;

use crate::cluster::Cluster;

impl Cluster {
    /// Applies a [`CommitScripts`], as [`Cluster::step`] applies other commands. `effects` are the observed outcomes of its
    /// effects, which its reply does not contain.
    pub fn step_scripts(
        &mut self,
        index: u64,
        proposal: &Proposal,
        observed: &Outcome,
        effects: &[Outcome],
    ) -> Result<(), String> {
        let Command::CommitScripts(commit) = &proposal.command else { return Err("not the effects of scripts".into()) };
        let (before, before_ms) = (std::mem::replace(&mut self.applied, index), self.model.clock_ms);
        self.model.begin(proposal);
        match observed {
            Err(Refusal::Outdated) if before != commit.after => return Ok(()),
            Ok(_) if before == commit.after && effects.len() == commit.effects.len() => {}
            _ => {
                return Err(format!(
                    "the scripts ran after {}, the last command is {before}: {observed:?}",
                    commit.after
                ));
            }
        }
        if commit.now_ms < before_ms {
            return Err(format!("the scripts ran at {} ms, but the clock was at {before_ms} ms", commit.now_ms));
        }
        let after_ms = self.model.clock_ms.max(commit.now_ms);
        for (effect, outcome) in commit.effects.iter().zip(effects) {
            // The leader keeps only operations that have succeeded.
            outcome.as_ref().map_err(|refusal| format!("{effect:?} is refused: {refusal}"))?;
            self.model.begin(&Proposal { command: effect.clone(), bytes_max: commit.bytes_max, ..*proposal });
            self.model.clock_ms = commit.now_ms;
            self.model.ignores_capacity = true;
            self.model.judge(index, effect, outcome)?;
        }
        self.model.clock_ms = after_ms;
        commit.outcomes.iter().try_for_each(|recorded| self.record_script(recorded.request))
    }

    /// The log does not have the command of the request, so the session records one that equals no other.
    fn record_script(&mut self, request: RequestId) -> Result<(), String> {
        let command =
            RunScript { request: Vec::new(), db: 0, user: String::new(), is_resp3: false, settings: None }.into();
        if let Some(known) = self.admit(request, &command) {
            return Err(format!("scripts ran for {request:?}, although its session answers with {known:?}"));
        }
        for session in self.sessions.iter_mut().filter(|session| session.id == request.session) {
            let reply = ScriptRun { reply: "".into() };
            session.answered.insert(request.sequence, (command.clone(), Ok(reply.into())));
        }
        Ok(())
    }
}
