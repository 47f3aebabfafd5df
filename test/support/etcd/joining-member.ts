/** An etcd that will join a test cluster. Its addresses exist before it runs, as a host's do before its member is added. */
import { join } from 'node:path';
import { program } from '../../../tools/programs.ts';
import type { Cluster } from './cluster.ts';
import { startMember, type Member } from './member.ts';
import { freePorts } from '../processes.ts';
import { removeDirectory, temporaryDirectory } from '../watchdog.ts';

export interface JoiningMember {
  readonly name: string;
  readonly peerUrl: string;
  readonly clientUrl: string;
  readonly dataDir: string;
  /** Starts etcd with its addresses and these flags, as printed by `member add`. */
  start(flags: readonly string[]): Member;
  stop(): Promise<void>;
}

export async function prepareJoiningMember(cluster: Pick<Cluster, 'minor'>, name: string): Promise<JoiningMember> {
  const directory = temporaryDirectory('newcomer');
  const [client, peer, metrics] = (await freePorts(3)) as [number, number, number];
  const listen = { client: `http://127.0.0.1:${client}`, peer: `http://127.0.0.1:${peer}` };
  const dataDir = join(directory, name);
  let member: Member | undefined;
  return {
    name,
    peerUrl: listen.peer,
    clientUrl: listen.client,
    dataDir,
    start(flags) {
      member = startMember({
        program: program('etcd', cluster.minor),
        name,
        endpoint: listen.client,
        peer: listen.peer,
        listen,
        metrics: `http://127.0.0.1:${metrics}`,
        dataDir,
        flags: [...flags, ...(cluster.minor === '3.4' ? [] : ['--unsafe-no-fsync'])],
        token: () => undefined,
      });
      return member;
    },
    async stop() {
      await member?.kill('SIGKILL');
      member?.rpc.close();
      removeDirectory(directory);
    },
  };
}
