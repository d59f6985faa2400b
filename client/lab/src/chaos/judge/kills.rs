//! Whether the kills have tested the program, which the checks of its work need.

use millstream_timeline::{Judgement, ProgramCheck};

use super::cases::count;
use crate::network::writes::Kills;

/// Takes back a pass unless the program was killed before and after each of its regular writes, and otherwise says how often it was.
pub(super) fn unless_spared(mut check: ProgramCheck, kills: &[Kills]) -> ProgramCheck {
    if check.result != Judgement::Passed {
        return check;
    }
    let moments = kills.iter().flat_map(|it| [(it.before, "before", &it.write), (it.after, "after", &it.write)]);
    match moments.min_by_key(|(kills, ..)| *kills) {
        None => {
            let reason = "the program wrote too little to be killed at its work; give it steady work, or raise --for";
            ProgramCheck::not_judged(check.name, reason.to_owned())
        }
        Some((0, side, write)) => {
            let reason = format!("the program was never killed {side} {write}; raise --for, or shorten the lease");
            ProgramCheck::not_judged(check.name, reason)
        }
        Some((least, ..)) => {
            check.counted +=
                &format!("; at least {} before and after each regular write", count(least as usize, "kill", "kills"));
            check
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_check_passes_only_after_a_kill_on_each_side_of_each_write() {
        let judge = |kills: &[(&str, u32, u32)]| {
            let kills: Vec<_> =
                kills.iter().map(|&(write, before, after)| Kills { write: write.into(), before, after }).collect();
            unless_spared(ProgramCheck::judged(String::new(), "9 entries".into(), None), &kills)
        };
        let passed = judge(&[("SET seen:*", 3, 2), ("XACK orders", 4, 3)]);
        assert_eq!(passed.result, Judgement::Passed);
        assert_eq!(passed.counted, "9 entries; at least 2 kills before and after each regular write");
        let spared = judge(&[("SET seen:*", 3, 0), ("XACK orders", 4, 3)]);
        assert_eq!(spared.result, Judgement::NotJudged);
        assert!(spared.counted.starts_with("the program was never killed after SET seen:*"));
        assert_eq!(judge(&[]).result, Judgement::NotJudged);
    }
}
