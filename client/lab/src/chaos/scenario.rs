//! The faults of a run with their times, from a file or from a seed.

use std::fs::File;
use std::io::Read;
use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use millstream_workload::entropy::Rng;
use serde::Deserialize;
use toml::Spanned;

use crate::error::Error;
use crate::fault::{DELAY_DEFAULT, Fault, Target, Targets, parse_delay};

/// The history of a run stays in memory.
const DURATION_MAX: Duration = Duration::from_secs(3_600);
const FILE_BYTES_MAX: u64 = 1 << 20;
/// The longest random fault.
const FAULT_MAX: Duration = Duration::from_secs(5);
/// How long replies or requests are lost at a time.
const LOSS: Duration = Duration::from_secs(2);
/// The shortest time between two faults.
const GAP_MIN: Duration = Duration::from_secs(1);
/// Random faults between two losses of the same kind.
const FAULTS_PER_LOSS: usize = 2;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Step {
    pub(super) at: Duration,
    pub(super) fault: Fault,
    /// `None`: until it is healed.
    pub(super) lasts: Option<Duration>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Document {
    #[serde(default)]
    step: Vec<Table>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Table {
    at: Spanned<String>,
    r#do: Spanned<Verb>,
    target: Option<Spanned<toml::Value>>,
    other: Option<Spanned<toml::Value>>,
    one_way: Option<Spanned<bool>>,
    delay: Option<Spanned<String>>,
    r#for: Option<Spanned<String>>,
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Verb {
    Kill,
    Restart,
    Freeze,
    Wipe,
    Isolate,
    Partition,
    Slow,
    LoseReplies,
    LoseRequests,
    Heal,
}

/// A problem, and the bytes of the file that have it.
type Mistake = (Range<usize>, String);

/// Parses a time of at most an hour, with a unit.
pub fn parse_time(text: &str) -> Result<Duration, String> {
    let time = millstream_text::duration::parse(text).ok().filter(|time| *time <= DURATION_MAX);
    time.ok_or_else(|| "expected a time of at most 1h with a unit, such as 500ms, 10s or 2m".to_owned())
}

pub(super) fn read(path: &Path, nodes: usize) -> Result<Vec<Step>, Error> {
    let mut content = Vec::new();
    File::open(path)
        .and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut content))
        .map_err(Error::file(path))?;
    let steps = if FILE_BYTES_MAX < content.len() as u64 {
        Err("a scenario has at most 1 MiB".to_owned())
    } else {
        let text = millstream_text::encoding::decode(&content).map_err(|error| error.to_string());
        text.and_then(|text| parse(&text, nodes))
    };
    steps.map_err(|problem| Error::Usage(format!("{}: {problem}", path.display())))
}

fn parse(text: &str, nodes: usize) -> Result<Vec<Step>, String> {
    let document = toml::from_str(text).map_err(|error| (error.span().unwrap_or_default(), error.message().to_owned()));
    let steps = document
        .and_then(|Document { step }| step.iter().map(|table| table.step(nodes)).collect::<Result<Vec<_>, _>>());
    let line = |span: Range<usize>| 1 + text.bytes().take(span.start).filter(|byte| *byte == b'\n').count();
    let mut steps = steps.map_err(|(span, problem)| format!("line {}: {problem}", line(span)))?;
    steps.sort_by_key(|step| step.at);
    Ok(steps)
}

impl Table {
    fn step(&self, nodes: usize) -> Result<Step, Mistake> {
        let verb = *self.r#do.get_ref();
        let optional_keys = [
            (
                "target",
                self.target.as_ref().map(Spanned::span),
                !matches!(verb, Verb::LoseReplies | Verb::LoseRequests),
            ),
            ("other", self.other.as_ref().map(Spanned::span), verb == Verb::Partition),
            ("one_way", self.one_way.as_ref().map(Spanned::span), verb == Verb::Partition),
            ("delay", self.delay.as_ref().map(Spanned::span), verb == Verb::Slow),
            ("for", self.r#for.as_ref().map(Spanned::span), !matches!(verb, Verb::Restart | Verb::Wipe | Verb::Heal)),
        ];
        for key in optional_keys {
            if let (name, Some(span), false) = key {
                return Err((span, format!("the key `{name}` does not apply to this kind of step")));
            }
        }
        let named = self.target.as_ref().map(targets).transpose()?;
        let target = named.clone().ok_or_else(|| (self.r#do.span(), "this step needs a `target`".to_owned()));
        let fault = match verb {
            Verb::Kill => Fault::Kill(target?),
            Verb::Restart => Fault::Restart(target?),
            Verb::Freeze => Fault::Freeze(target?),
            Verb::Wipe => Fault::Wipe(target?),
            Verb::Isolate => Fault::Isolate(target?),
            Verb::Partition => Fault::Partition {
                side: target?,
                other: self.other.as_ref().map(targets).transpose()?,
                is_one_way: self.one_way.as_ref().is_some_and(|it| *it.get_ref()),
            },
            Verb::Slow => {
                let delay = self.delay.clone().unwrap_or_else(|| Spanned::new(0..0, DELAY_DEFAULT.to_owned()));
                Fault::Slow(target?, parse_delay(delay.get_ref()).map_err(|problem| (delay.span(), problem))?)
            }
            Verb::LoseReplies => Fault::LoseReplies,
            Verb::LoseRequests => Fault::LoseRequests,
            Verb::Heal => Fault::Heal(named),
        };
        fault
            .check(nodes)
            .map_err(|problem| (self.target.as_ref().map_or(self.r#do.span(), Spanned::span), problem))?;
        let time = |text: &Spanned<String>| parse_time(text.get_ref()).map_err(|problem| (text.span(), problem));
        Ok(Step { at: time(&self.at)?, fault, lasts: self.r#for.as_ref().map(time).transpose()? })
    }
}

fn targets(value: &Spanned<toml::Value>) -> Result<Targets, Mistake> {
    let parsed = match value.get_ref() {
        toml::Value::String(text) => text.parse(),
        toml::Value::Integer(number) => number.to_string().parse(),
        _ => Err(r#"expected a number, or a text such as "leader" or "1,2""#.to_owned()),
    };
    parsed.map_err(|problem| (value.span(), problem))
}

/// Random faults. Each kind occurs once before any is repeated, so that a short run has many kinds. A longer run of a seed begins
/// with the faults of a shorter one. Each of the `losses` recurs between them.
pub(super) fn generate(seed: u64, nodes: usize, duration: Duration, losses: &[Fault]) -> Vec<Step> {
    let mut rng = Rng::stream(seed, "faults");
    let (mut steps, mut kinds) = (Vec::new(), Vec::new());
    let mut at = Duration::from_secs(2);
    for position in 0.. {
        if duration <= at {
            break;
        }
        let loss = losses.get(position % (FAULTS_PER_LOSS + losses.len()));
        let (faults, lasts) = if let Some(loss) = loss {
            // Clients retry for a while before they report an error, so one loss must last longer.
            let is_long = *loss == Fault::LoseRequests && position < losses.len();
            (vec![loss.clone()], if is_long { FAULT_MAX } else { LOSS })
        } else {
            if kinds.is_empty() {
                kinds = all_kinds(&mut rng, nodes);
            }
            let faults = kinds.swap_remove(rng.below(kinds.len() as u64) as usize);
            (faults, rng.duration(Duration::from_millis(1_500), FAULT_MAX))
        };
        // The cluster needs no time to recover from a loss.
        let needs = if loss.is_some() { lasts - GAP_MIN } else { lasts };
        steps.extend(faults.into_iter().map(|fault| Step { at, fault, lasts: Some(lasts) }));
        at += needs + rng.duration(GAP_MIN, Duration::from_secs(3));
    }
    steps
}

/// Ends the faults with a long one from `at` on: the node that the program uses is frozen. Unlike a kill, that also stops a client
/// without a timeout. The other nodes lose replies for a moment, so that clients which try the nodes in turn reach the frozen one too.
pub(super) fn end_with_outage(steps: &mut Vec<Step>, at: Duration, end: Duration) {
    // The last node that was down must have time to return, or two would be missing.
    steps.retain(|step| step.at + step.lasts.unwrap_or_default() + GAP_MIN <= at);
    steps.push(Step { at, fault: Fault::Freeze(Targets(vec![Target::InUse])), lasts: None });
    steps.push(Step { at, fault: Fault::LoseReplies, lasts: Some(LOSS / 2) });
    // After a thaw, the node would apply requests that are older than the default window of idempotency keys.
    steps.push(Step { at: end - GAP_MIN / 2, fault: Fault::Kill(Targets(vec![Target::Frozen])), lasts: None });
}

/// The faults of one kind occur together.
fn all_kinds(rng: &mut Rng, nodes: usize) -> Vec<Vec<Fault>> {
    use Target::{All, Archive, Clients, Follower, Leader};

    let one = |target| Targets(vec![target]);
    let partition =
        |side, other: Option<Target>, is_one_way| Fault::Partition { side, other: other.map(one), is_one_way };
    let delay = rng.duration(Duration::from_millis(50), Duration::from_millis(400));
    let mut any = || one(if rng.one_in(2) { Leader } else { Target::Node(1 + rng.below(nodes as u64) as usize) });
    let minority = Targets([Leader, Follower].into_iter().take(nodes / 2).collect());
    vec![
        vec![Fault::Kill(one(Leader))],
        vec![Fault::Kill(one(All))],
        vec![Fault::Restart(any())],
        vec![Fault::Freeze(any())],
        vec![Fault::Wipe(any())],
        vec![Fault::Isolate(one(Leader))],
        vec![Fault::Isolate(one(Follower)), Fault::Kill(one(Leader))],
        vec![partition(minority, None, false), Fault::Isolate(one(Archive))],
        vec![partition(one(Leader), Some(Follower), false)],
        vec![partition(any(), None, true)],
        vec![partition(any(), Some(Clients), false)],
        vec![partition(one(All), Some(Clients), true)],
        vec![Fault::Slow(any(), delay)],
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mistake_names_its_line() {
        for (last_lines, expected) in [
            ("target = 1\nfro = '1s'", "line 5: unknown field `fro`"),
            ("target = 1\ndelay = '1s'", "line 5: the key `delay` does not apply"),
            ("target = 1\nfor = '2h'", "line 5: expected a time"),
            ("target = 4", "line 4: there is no node 4"),
            ("target = 'leeder'", "line 4: \"leeder\" is not a target"),
            ("", "line 3: this step needs a `target`"),
        ] {
            let problem = parse(&format!("[[step]]\nat = '1s'\ndo = 'kill'\n{last_lines}"), 3).expect_err(expected);
            assert!(problem.starts_with(expected), "{problem}");
        }
    }

    #[test]
    fn a_file_from_windows_is_read() {
        let steps = parse("\u{feff}[[step]]\r\nat = '1s'\r\ndo = 'heal'\r\n", 3);
        assert_eq!(steps, Ok(vec![Step { at: Duration::from_secs(1), fault: Fault::Heal(None), lasts: None }]));
    }

    #[test]
    fn a_scenario_can_lose_requests() {
        let steps = parse("[[step]]\nat = '1s'\ndo = 'lose-requests'\n", 3).expect("valid");
        assert_eq!(steps[0].fault, Fault::LoseRequests);
    }

    #[test]
    fn a_seed_repeats_its_faults() {
        let [short, long] = [60, 600].map(|seconds| generate(7, 5, Duration::from_secs(seconds), &[]));
        assert!(7 <= short.len() && long.starts_with(&short));
        assert!(long.iter().all(|step| step.fault.check(5).is_ok()));
        assert_ne!(short, generate(8, 5, Duration::from_secs(60), &[]));
    }

    #[test]
    fn replies_are_lost_on_request_and_the_outage_meets_no_other_fault() {
        let losses = |steps: &[Step]| steps.iter().filter(|step| step.fault == Fault::LoseReplies).count();
        let minute = |losses: &[Fault]| generate(7, 3, Duration::from_secs(60), losses);
        let (plain, mut lossy) = (minute(&[]), minute(&[Fault::LoseReplies]));
        let both = minute(&[Fault::LoseReplies, Fault::LoseRequests]);
        assert!(3 <= losses(&both) && 3 <= both.iter().filter(|step| step.fault == Fault::LoseRequests).count());
        assert!(losses(&plain) == 0 && 4 <= losses(&lossy));
        let at = Duration::from_secs(46);
        end_with_outage(&mut lossy, at, Duration::from_secs(60));
        assert!(lossy.iter().rev().skip(3).all(|step| step.lasts.is_some_and(|lasts| step.at + lasts < at)));
    }
}
