import { readFileSync } from 'node:fs';
import { decodeRestoreRecord } from '../../../src/format/restore-record.ts';
import { program, type EtcdMinor } from '../../../tools/programs.ts';
import { freePorts, run, startProcess, until, type Running } from '../processes.ts';
import { connect } from './rpc.ts';
import { encode } from './protobuf.ts';

/** An etcd with the default name, peer URL and token, as most users start their first one. All such instances have the same IDs. */
export interface PlainEtcd {
  readonly endpoint: string;
  readonly etcdctl: (...args: readonly string[]) => Promise<string>;
  /** Writes `k1`=`v1` and so on, each in its own revision. */
  readonly fill: (keys: number) => Promise<void>;
  signal(name: NodeJS.Signals): void;
  stop(): Promise<void>;
}

/** @param dataDir created if it does not exist */
export async function startPlainEtcd(minor: EtcdMinor, dataDir: string, flags: readonly string[] = []): Promise<PlainEtcd> {
  const [client, peer] = await freePorts(2);
  const endpoint = `http://127.0.0.1:${client}`;
  const running: Running = startProcess(program('etcd', minor), [
    `--data-dir=${dataDir}`,
    `--listen-client-urls=${endpoint}`,
    `--advertise-client-urls=${endpoint}`,
    `--listen-peer-urls=http://127.0.0.1:${peer}`,
    ...flags,
  ]);
  const env = { PATH: process.env['PATH'], ETCDCTL_API: '3' };
  const etcdctl = (...args: readonly string[]): Promise<string> =>
    run(program('etcdctl', minor), [`--endpoints=${endpoint}`, ...args], { env });
  await until(
    async () => {
      if (running.result() !== undefined) throw new Error(`etcd exited: ${running.output()}`);
      return fetch(`${endpoint}/health`).then(
        ({ ok }) => ok,
        () => false,
      );
    },
    () => `etcd does not respond: ${running.output()}`,
  );
  const fill = async (keys: number): Promise<void> => {
    const rpc = connect(endpoint);
    for (let index = 1; index <= keys; index += 1) await rpc.call('etcdserverpb.KV/Put', encode([1, `k${index}`], [2, `v${index}`]));
    rpc.close();
  };
  return { endpoint, etcdctl, fill, signal: (name) => running.kill(name), stop: () => running.stop() };
}

/** Starts the only member of a restore without its data, as after the loss of its disk. It has the restored cluster's ID. */
export function startEmptyLike(minor: EtcdMinor, restoredDir: string): Promise<PlainEtcd> {
  const { token, members } = decodeRestoreRecord(readFileSync(`${restoredDir}.restore.json`));
  const { name, peerUrls } = members[0]!;
  return startPlainEtcd(minor, `${restoredDir}-lost`, [
    `--name=${name}`,
    `--initial-cluster=${name}=${peerUrls[0]}`,
    `--initial-advertise-peer-urls=${peerUrls[0]}`,
    `--initial-cluster-token=${token}`,
  ]);
}
