import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { recordedOutput } from '../../test/support/recorded-output.ts';
import { loadConfig, type LoadedConfig } from '../config/load/load.ts';
import type { ClusterConfig } from '../config/types.ts';
import type { Store } from '../store/types.ts';
import { silentLogger } from '../telemetry/logger.ts';
import { chosenCluster, clusterSettings, requireStore, storesNamed, withBackups, withCopyStores } from './selection.ts';
import type { CommandResult, Invocation } from './command.ts';

let directory: string;
let file: string;
beforeAll(() => {
  directory = mkdtempSync(join(tmpdir(), 'selection-'));
  file = join(directory, 'config.yaml');
  writeFileSync(
    file,
    `clusters:
  a: {endpoints: ['127.0.0.1:1'], backup: {stores: [one]}, retention: {keepLast: 1}}
  b: {endpoints: ['127.0.0.1:1']}
stores:
  one: {type: local, path: ${directory}/one}
  two: {type: local, path: ${directory}/two}
`,
    { mode: 0o600 },
  );
});
afterAll(() => rmSync(directory, { recursive: true, force: true }));

function load(flags: Record<string, unknown>, copy = false): LoadedConfig {
  return loadConfig({ flags, env: {}, cwd: directory, copy });
}

function invocation(loaded: LoadedConfig): Invocation {
  const { signal } = new AbortController();
  const context = { config: loaded.config, logger: silentLogger, signal, progress: () => undefined, now: () => new Date() };
  return { arguments: [], options: {}, loaded, context, output: recordedOutput(), json: false, prompt: undefined };
}

const names = (stores: readonly Store[]): CommandResult => ({ json: stores.map(({ name }) => name), text: '' });
const read = async (flags: Record<string, unknown>): Promise<unknown> =>
  (await withBackups(invocation(load(flags)), async ({ stores }) => names(stores))).json;
const copy = async (flags: Record<string, unknown>): Promise<unknown> =>
  (
    await withCopyStores(invocation(load(flags, true)), async (from, to, explicit) => ({
      json: { from: names(from).json, to: names(to).json, explicit },
      text: '',
    }))
  ).json;

describe('selection', () => {
  test('uses the cluster of --cluster, or the only one', () => {
    expect(chosenCluster(load({ config: file, cluster: 'b' }))).toBe('b');
    expect(chosenCluster(load({ to: ['x'] }))).toBe('default');
    expect(() => chosenCluster(load({ config: file }))).toThrow('the configuration has several clusters: a, b');
  });

  test('without a file, the flags apply to any cluster', () => {
    expect(clusterSettings(load({ config: file }), 'a')?.retention.keepLast).toBe(1);
    expect(clusterSettings(load({ config: file }), 'other')).toBeUndefined();
    expect(clusterSettings(load({ from: ['x'], keepLast: '7' }), 'found')?.retention.keepLast).toBe(7);
  });

  test('reads the stores of --from, or those of the cluster', async () => {
    expect(await read({ config: file, cluster: 'a', from: ['two'] })).toEqual(['two']);
    expect(await read({ config: file, cluster: 'a' })).toEqual(['one']);
    expect(await read({ config: file, cluster: 'b' })).toEqual(['one', 'two']);
    expect(await read({ from: ['./x'], cluster: 'a' })).toEqual(['local']);
    await expect(read({})).rejects.toMatchObject({ code: 'usage', message: 'no store was specified' });
  });

  test('copies from all stores to those of the cluster; the stores of --to receive every backup', async () => {
    expect(await copy({ config: file, cluster: 'a' })).toEqual({ from: ['one'], to: ['one'], explicit: false });
    expect(await copy({ config: file, cluster: 'a', to: ['two'] })).toEqual({ from: ['one', 'two'], to: ['two'], explicit: true });
    expect(await copy({ config: file, from: ['one'], to: ['two'] })).toEqual({ from: ['one'], to: ['two'], explicit: true });
  });

  test('--store selects one store, and an unknown name is an error', () => {
    const stores = [{ name: 'one' }, { name: 'two' }] as Store[];
    expect(storesNamed({ options: { store: 'two' } }, stores)).toEqual([{ name: 'two' }]);
    expect(storesNamed({ options: {} }, stores)).toEqual(stores);
    expect(() => storesNamed({ options: { store: 'three' } }, stores)).toThrow('there is no store named three');
  });

  test('a backup needs a store', () => {
    const cluster = (flags: Record<string, unknown>): ClusterConfig => load(flags).config.clusters['default']!;
    expect(() => requireStore(cluster({ to: ['x'] }))).not.toThrow();
    expect(() => requireStore(cluster({}))).toThrow(expect.objectContaining({ code: 'usage' }));
  });
});
