/** The connect timeout for high-latency or lossy networks. */

/**
 * If a host name has several addresses, Node tries them in turn and abandons each after 250 ms, even if the server
 * would have responded. Retransmitting a single lost packet already takes a second.
 */
const CONNECT_ATTEMPT_TIMEOUT_MS = 2_000;

/** Applies to every connection in this process. */
export function extendConnectTimeout(): void {
  process.getBuiltinModule('node:net').setDefaultAutoSelectFamilyAttemptTimeout(CONNECT_ATTEMPT_TIMEOUT_MS);
}
