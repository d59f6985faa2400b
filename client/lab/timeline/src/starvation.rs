//! Whether the machine was too busy for a verdict on the user's program. The run's own clients are known to be correct, so if they are
//! slow without a fault, then the program had no fair chance either.

use crate::traffic::Traffic;
use crate::{Fault, Period, Timeline};

const SECOND_MS: u64 = 1_000;
/// The time that the cluster may need after a fault, for an election and to catch up.
const RECOVERY_MS: u64 = 2_000;
/// The median is 3 ms with optimised nodes on two cores, and about 25 ms with unoptimised ones or beside 20 busy processes.
const MEDIAN_MS_MAX: u64 = 80;
/// A few slow seconds also occur on an idle machine, for example while its disk is busy.
const SLOW_SECONDS_MIN: usize = 5;

impl Timeline {
    /// How slow the run's own clients were, if they were slow in a quarter of the seconds without a fault in this period.
    pub fn starvation(&self, period: Period) -> Option<String> {
        let seconds = Traffic::buckets(&self.calls, SECOND_MS, (period.end_ms / SECOND_MS + 1) as usize);
        let (mut calm, mut slow) = (0, 0);
        for second in period.start_ms.div_ceil(SECOND_MS)..period.end_ms / SECOND_MS {
            let start_ms = second * SECOND_MS;
            let disturbs = |fault: &Fault| {
                fault.start_ms < start_ms + SECOND_MS && start_ms < fault.end_ms.saturating_add(RECOVERY_MS)
            };
            if self.faults.iter().any(disturbs) {
                continue;
            }
            calm += 1;
            if seconds[second as usize].latency_ms(50).is_none_or(|ms| MEDIAN_MS_MAX < ms) {
                slow += 1;
            }
        }
        if slow < SLOW_SECONDS_MIN || 4 * slow < calm {
            return None;
        }
        Some(format!(
            "the machine was overloaded: in {slow} of {calm} seconds without a fault, the lab's own calls took more than \
             {MEDIAN_MS_MAX} ms"
        ))
    }
}
