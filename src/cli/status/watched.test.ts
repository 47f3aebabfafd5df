import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { seedBackup } from '../../../test/support/backups/backups.ts';
import { recordedOutput } from '../../../test/support/recorded-output.ts';
import { seedDirectory } from '../../../test/support/backups/seeded-directory.ts';
import { loadConfig } from '../../config/load/load.ts';
import { drillStateFile, knownClustersFile } from '../../daemon/cluster/state-files.ts';
import { runJob } from '../../daemon/jobs/registry.ts';
import { silentLogger } from '../../telemetry/logger.ts';
import { render } from '../output/text.ts';
import type { CommandResult, Invocation } from '../command.ts';
import { definition as dismiss } from '../commands/backups/dismiss.ts';
import { definition as ask } from '../commands/cluster/status.ts';
import { watchedStatus } from './watched.ts';

describe('watched clusters', () => {
  let directory = '';
  let config: object;
  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), 'watched-'));
    mkdirSync(join(directory, 'store'));
    config = { watch: true, stores: { disk: { type: 'local', path: join(directory, 'store') } }, stateDir: join(directory, 'state') };
    writeFileSync(join(directory, 'config.yaml'), JSON.stringify(config));
  });
  afterEach(() => rmSync(directory, { recursive: true, force: true }));

  const backUp = (cluster: string): void => seedDirectory(join(directory, 'store'), (stores) => void seedBackup(stores, { cluster }));
  function invocation(flags: Readonly<Record<string, string>>, ...args: string[]): Invocation {
    const loaded = loadConfig({ env: {}, flags: { config: join(directory, 'config.yaml'), ...flags } });
    const { signal } = new AbortController();
    const context = { config: loaded.config, logger: silentLogger, signal, progress: () => {}, now: () => new Date() };
    return { arguments: args, options: {}, loaded, context, output: recordedOutput(), json: false, prompt: undefined };
  }
  const rendered = ({ exitCode, text }: CommandResult) => ({ exitCode, text: render(text, Infinity).trimEnd() });
  const status = async () => rendered(await watchedStatus(invocation({})));

  test('a dismissed cluster is not a problem, but an empty store is', async () => {
    expect(await status()).toEqual({
      exitCode: 1,
      text: 'note: store disk has no backups: perhaps its disk is not mounted, or its path is mistyped',
    });
    backUp('payments');
    await dismiss.run(invocation({}, 'payments'));
    expect(await status()).toEqual({ exitCode: 0, text: 'dismissed until they write again: payments' });
  });

  test('a cluster below a prefix is shown, verified and dismissed by its full name', async () => {
    for (const team of ['team-a', 'team-b'])
      seedDirectory(join(directory, 'store', team), (stores) => void seedBackup(stores, { cluster: 'payments' }));
    const { json } = await watchedStatus(invocation({ cluster: 'team-b/payments' }));
    expect(json).toMatchObject({ watched: [{ cluster: 'team-b/payments', backups: { complete: 1 } }], gaps: [] });
    await dismiss.run(invocation({}, 'team-a/payments'));
    const request = { cluster: 'team-b/payments', which: 'all', level: 'stored' } as const;
    // The seeded data does not match its checksum.
    expect(await runJob({ kind: 'verify', request }, invocation({}).context)).toMatchObject([{ outcome: 'failed' }]);
    expect((await watchedStatus(invocation({}))).json).toMatchObject({
      watched: [{ cluster: 'team-b/payments', backups: { damaged: 1 } }],
      dismissed: ['team-a/payments'],
    });
  });

  test('a cluster that lost all its backups is a problem, with the same advice as from the daemon', async () => {
    await knownClustersFile(join(directory, 'state')).write(['shop']);
    const { exitCode, text } = await status();
    expect(exitCode).toBe(1);
    expect(text).toMatch(/^shop .* {2}there is no complete backup$/m);
    const dismissal = `etcd-warden dismiss shop --config ${join(directory, 'config.yaml')}`;
    expect(text).toContain(dismissal);
    const { json } = await watchedStatus(invocation({}));
    expect(json).toMatchObject({
      watched: [{ findings: [{ remedy: expect.stringContaining('CronJob') as string, steps: [{}, { commands: [dismissal] }] }] }],
    });
  });

  test('a drill that is overdue for the daemon is also overdue here', async () => {
    backUp('payments');
    const drill = { schedule: '0 6 * * 0', maxAge: '14d' };
    writeFileSync(join(directory, 'config.yaml'), JSON.stringify({ ...config, watched: { drill, backup: { maxAge: '3650d' } } }));
    // Without a daemon on this host, there is no record of since when drills are expected.
    expect(await status()).toMatchObject({ exitCode: 0 });
    const entry = { store: 'disk', firstMs: Date.now() - 15 * 86_400_000, last: undefined, sound: undefined, failed: undefined };
    await drillStateFile(join(directory, 'state'), 'payments').write(new Map([['disk', entry]]));
    const { exitCode, text } = await status();
    expect(exitCode).toBe(1);
    expect(text).toContain('no drill has succeeded yet, the limit is 14d');
  });

  test('if several clusters have problems, a command is suggested instead of the steps', async () => {
    await knownClustersFile(join(directory, 'state')).write(['shop', 'wiki']);
    const { text } = await status();
    expect(text).toMatch(/\nto see the next steps for one cluster: `etcd-warden status --cluster shop`$/);
  });

  test('with configured clusters, --watched lists the other clusters', async () => {
    const main = { endpoints: ['http://127.0.0.1:2379'], retention: { keepLast: 1 } };
    const configured = { ...config, clusters: { main } };
    writeFileSync(join(directory, 'config.yaml'), JSON.stringify(configured));
    const watched = (flags = {}) => ask.run({ ...invocation(flags), options: { watched: true } as Invocation['options'] });
    backUp('main');
    expect(rendered(await watched())).toEqual({ exitCode: 0, text: 'no other cluster has backups in the stores' });
    backUp('payments');
    const { json, text } = await watched();
    expect(json).toMatchObject({ watched: [{ cluster: 'payments' }] });
    expect(render(text, Infinity)).toContain('\npayments ');
    await expect(watched({ cluster: 'main' })).rejects.toMatchObject({
      code: 'usage',
      message: expect.stringContaining('main is a configured cluster, not a watched cluster'),
    });
    writeFileSync(join(directory, 'config.yaml'), JSON.stringify({ ...configured, watch: false }));
    await expect(watched()).rejects.toMatchObject({
      code: 'usage',
      message: expect.stringContaining('the configuration does not watch other clusters'),
    });
  });

  test('a mistyped name gets a hint with the existing names', async () => {
    backUp('payments');
    await expect(dismiss.run(invocation({}, 'paiments'))).rejects.toMatchObject({ hint: 'did you mean payments?' });
    backUp('checkout');
    const hint = 'there are backups of checkout, payments';
    await expect(watchedStatus(invocation({ cluster: 'shop' }))).rejects.toMatchObject({ hint });
    await expect(dismiss.run(invocation({}, 'Payments'))).rejects.toThrow('lower-case letters');
    const main = { endpoints: ['http://127.0.0.1:2379'], retention: { keepLast: 1 } };
    writeFileSync(join(directory, 'config.yaml'), JSON.stringify({ ...config, clusters: { main } }));
    await expect(watchedStatus(invocation({ cluster: 'mian' }))).rejects.toMatchObject({ hint: 'did you mean main?' });
  });

  test('if a name is not found in an empty store, the hint points to the store location', async () => {
    const hint = 'store disk has no backups: perhaps its disk is not mounted, or its path is mistyped';
    await expect(watchedStatus(invocation({ cluster: 'shop' }))).rejects.toMatchObject({ hint });
  });
});
