// What all Node.js programs share: the server's address from the arguments HOST PORT, and the failure of the leader.
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';

export const host = process.argv[2];
export const port = Number(process.argv[3]);
/** The number of messages of a program. */
export const TOTAL = 30;
const KILL_STEP = 12;

let steps = 0;

/** Counts a delivery. Delivery number KILL_STEP kills the process LEADER_PID, if run.sh has set that variable. */
export function step() {
  if (++steps !== KILL_STEP || !process.env.LEADER_PID) return;
  process.kill(Number(process.env.LEADER_PID), 'SIGKILL');
  console.log(`killed the leader at delivery ${KILL_STEP}`);
}

/**
 * Returns a new name, so that a program can be repeated on one server.
 * @param {string} prefix
 */
export function unique(prefix) {
  return `${prefix}-${randomUUID()}`;
}

/**
 * Returns the numbers from 0 to count - 1.
 * @param {number} count
 */
export function range(count) {
  return [...Array(count).keys()];
}

/**
 * Returns a copy in ascending order.
 * @param {Iterable<number>} numbers
 */
export function sorted(numbers) {
  return [...numbers].sort((a, b) => a - b);
}

/**
 * Waits for the condition. Throws after 30 seconds.
 * @param {string} description
 * @param {() => boolean | Promise<boolean>} condition
 */
export async function until(description, condition) {
  const deadline = performance.now() + 30_000;
  while (!(await condition())) {
    assert(performance.now() < deadline, `timed out: ${description}`);
    await sleep(50);
  }
}

/** Counts the deliveries of each message. The first delivery of every third message is meant to fail. */
export class Attempts {
  /** @type {number[]} */
  counts = Array(TOTAL).fill(0);

  /**
   * Records a delivery of a message, which is also a step.
   * @param {number} number
   */
  shouldFail(number) {
    step();
    return ++this.counts[number] === 1 && number % 3 === 0;
  }

  total() {
    return this.counts.reduce((a, b) => a + b);
  }
}
