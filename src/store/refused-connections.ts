/**
 * A refused connection is an answer: nothing listens there. A backup still waits, because the store may be restarting.
 * A command that only reads can be run again, and an operator is waiting for it. The rule is set for the whole process.
 */

/** These take less than a second, which covers the reload of a proxy. */
const QUICK_RETRIES = 2;

let maxRetries = Infinity;

export function maxRetriesIfRefused(): number {
  return maxRetries;
}

export function setRefusalPolicy(policy: 'wait' | 'give-up'): void {
  maxRetries = policy === 'wait' ? Infinity : QUICK_RETRIES;
}
