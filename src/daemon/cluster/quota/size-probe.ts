/**
 * Reads the size of one member between the daemon's probes of the whole cluster. One call on an open connection costs
 * so little that it can run every few seconds, and it never waits for a member that is down.
 */
import type { ClusterConfig } from '../../../config/types.ts';
import type { MemberClient } from '../../../etcd/client/member-client.ts';
import type { MemberStatus } from '../../../etcd/types.ts';
import { withTimeout } from '../../../util/timeouts.ts';

type StatusClient = Pick<MemberClient, 'status' | 'close'>;

export type OpenStatusClient = (cluster: ClusterConfig, endpoint: string) => Promise<StatusClient>;

export const openStatusClient: OpenStatusClient = async (cluster, endpoint) => {
  const [{ MemberClient }, { accessOf }] = await Promise.all([
    import('../../../etcd/client/member-client.ts'),
    import('../../../etcd/client/access.ts'),
  ]);
  return new MemberClient(accessOf(cluster), endpoint);
};

const STATUS_TIMEOUT_MS = 2_000;

export class SizeProbe {
  readonly #open: OpenStatusClient;
  #connection: { readonly cluster: ClusterConfig; readonly endpoint: string; readonly client: StatusClient } | undefined;

  constructor(open: OpenStatusClient) {
    this.#open = open;
  }

  /** Never rejects. @returns undefined if the member does not respond */
  async fetchStatus(cluster: ClusterConfig, endpoint: string, signal: AbortSignal): Promise<MemberStatus | undefined> {
    if (this.#connection?.cluster !== cluster || this.#connection.endpoint !== endpoint) this.close();
    try {
      this.#connection ??= { cluster, endpoint, client: await this.#open(cluster, endpoint) };
      const { client } = this.#connection;
      return await withTimeout(STATUS_TIMEOUT_MS, signal, (inner) => client.status(inner));
    } catch {
      // The next probe of the whole cluster reports the cause.
      this.close();
      return undefined;
    }
  }

  close(): void {
    this.#connection?.client.close();
    this.#connection = undefined;
  }
}
