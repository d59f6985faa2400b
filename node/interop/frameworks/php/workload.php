<?php
// What the PHP programs share: the failure of the leader, and a comparison.
declare(strict_types=1);

const TOTAL = 30;
const KILL_STEP = 12;
const SIGNAL_KILL = 9;

/** Counts a delivery. Delivery number KILL_STEP kills the process LEADER_PID, if run.sh has set that variable. */
function step(): void
{
    static $steps = 0;
    if (KILL_STEP === ++$steps && ($pid = (int) getenv('LEADER_PID')) > 0 && posix_kill($pid, SIGNAL_KILL)) {
        printf("killed the leader at delivery %d\n", KILL_STEP);
    }
}

function check(string $what, mixed $actual, mixed $expected): void
{
    if ($actual !== $expected) {
        throw new RuntimeException(sprintf('%s: %s instead of %s', $what, json_encode($actual), json_encode($expected)));
    }
}
