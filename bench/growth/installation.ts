/** One input at one size: its etcd, its store, and the configuration with which a row runs. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { DISTANT_SCHEDULE } from '../../test/support/distant-schedule.ts';
import type { Cluster } from '../../test/support/etcd/cluster.ts';
import { run } from '../../test/support/processes.ts';
import type { S3FaultProxy } from '../../test/support/stores/s3-fault-proxy.ts';
import type { Gateway } from '../../test/support/stores/s3-gateway.ts';
import { removeDirectory } from '../../test/support/watchdog.ts';
import { program } from '../../tools/programs.ts';
import { measure, type Run } from '../measure.ts';
import { awsEnvironment } from '../warden.ts';
import type { Row } from './rows.ts';

export const BUCKET = 'bench';
export const CLUSTER = 'default';

/** What all inputs share. */
export interface Services {
  readonly executable: string;
  readonly gateway: Gateway;
  /** It is in front of the gateway, and counts requests. */
  readonly proxy: S3FaultProxy;
}

export class Installation {
  readonly services: Services;
  readonly etcd: Cluster;
  readonly directory: string;
  /** The store that the input fills. Each row gets a copy. */
  readonly template: string;
  /** The values of the words in capitals in a row. */
  readonly values: Record<string, string | readonly string[]> = {};
  clusters: readonly string[] = [CLUSTER];
  /** Options for each cluster. */
  options: Readonly<Record<string, unknown>> = {};
  readonly #scratch: string;

  constructor(services: Services, etcd: Cluster, directory: string) {
    this.services = services;
    this.etcd = etcd;
    this.directory = directory;
    this.template = join(directory, 'template');
    this.#scratch = join(directory, 'scratch');
    this.values['OUT'] = join(this.#scratch, 'out');
    mkdirSync(this.template);
    mkdirSync(this.#scratch);
  }

  /** Drills and raft log replays look for etcd in PATH. */
  get environment(): Record<string, string> {
    const path = `${dirname(program('etcd', '3.6'))}:${process.env['PATH']}`;
    return { PATH: path, HOME: this.#scratch, ETCD_WARDEN_DETECT_ETCD: 'false', ...awsEnvironment(this.services.gateway) };
  }

  /** Runs a command on the template, to build the input. */
  prepare(...args: string[]): Promise<Run> {
    const file = this.writeConfig(this.#configOf({ main: { type: 'local', path: this.template } }, {}));
    return measure(this.services.executable, [...args, '--config', file], this.environment);
  }

  /**
   * Gives a row its own copy of the store, and an empty state directory, so that no row depends on an earlier one.
   * @returns the configuration
   */
  async reset(row: Row): Promise<Record<string, unknown>> {
    const { gateway, proxy } = this.services;
    const inBucket = join(gateway.root, BUCKET, 'store');
    for (const leftover of [this.#scratch, inBucket]) removeDirectory(leftover);
    const second = { type: 'local', path: join(this.#scratch, 'second') };
    mkdirSync(second.path, { recursive: true });
    const path = row.store === 'S3' ? inBucket : join(this.#scratch, 'store');
    // Hard links suffice, because no command changes a stored object in place.
    await run('cp', ['--archive', '--link', this.template, path]);
    const bucket = { type: 's3', bucket: BUCKET, prefix: 'store', endpoint: proxy.url, region: gateway.region, pathStyle: true };
    const main = row.store === 'S3' ? bucket : { type: 'local', path };
    return this.#configOf({ main, ...(row.hasSecondStore === true && { second }) }, row);
  }

  /** @returns the path of the file */
  writeConfig(config: Readonly<Record<string, unknown>>): string {
    const file = join(this.#scratch, 'config.yaml');
    const withValues = (_: string, value: unknown): unknown => (typeof value === 'string' ? (this.values[value] ?? value) : value);
    writeFileSync(file, JSON.stringify(config, withValues, 1), { mode: 0o600 });
    return file;
  }

  #configOf(stores: object, { options, watches }: Pick<Row, 'options' | 'watches'>): Record<string, unknown> {
    const off = { schedule: 'off' };
    const optionsOf = (name: string): object => ({
      endpoints: this.etcd.endpoints,
      keyPrefix: `/etcd-warden/${name}/`,
      backup: { schedule: DISTANT_SCHEDULE },
      retention: { keepWithin: '1y' },
      verify: off,
      drill: { ...off, sharedDisk: true },
      doctor: off,
      ...this.options,
      ...options,
    });
    const clusters = Object.fromEntries(this.clusters.map((name) => [name, optionsOf(name)]));
    return { ...(watches === true ? { watch: true } : { clusters }), stores, stateDir: join(this.#scratch, 'state') };
  }
}
