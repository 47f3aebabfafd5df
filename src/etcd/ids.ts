/** Formats a cluster or member ID as etcd prints it: lowercase hex without padding. */
export function hex(id: bigint): string {
  return id.toString(16);
}
