// @programs etcd
/** All members are killed under load, and one disk is lost. The data on the newest surviving disk must be recovered. */
import { readdirSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { minorsUnderTest } from '../../../tools/programs.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { follow, planOfSurvivor, runbookFor, shellWith } from '../../support/restore/follow-plan.ts';
import { missingWrites, startRecordingWriter } from '../../support/etcd/recording-writer.ts';
import { until } from '../../support/processes.ts';
import { seeded } from '../../support/random.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

/** Returns the names, sizes and modification times of all files. */
function readFileStats(directory: string): unknown {
  const names = readdirSync(directory, { recursive: true, encoding: 'utf8' }).toSorted();
  return names.map((name) => {
    const { size, mtimeMs } = statSync(join(directory, name));
    return [name, size, mtimeMs];
  });
}

test.each(minorsUnderTest())('the printed plan recovers every acknowledged write of etcd %s from the newest disk', async (minor) => {
  const directory = temporaryDirectory('survivor');
  const shell = shellWith(minor, directory);
  await using cluster = await startCluster({ minor, members: 3 });
  await shell.paste(`etcd-warden backup --endpoints ${cluster.endpoints.join(',')} --to ${shell.store}`);
  const writer = await startRecordingWriter(cluster);
  await until(() => writer.writes.length > 20, 'no writes are acknowledged');
  const random = seeded(Number(minor.replace('.', '')));
  await delay(random.below(1_000));
  await Promise.all(cluster.members.map((member) => member.kill('SIGKILL')));
  await writer.stop();
  // Any two of three members have every acknowledged write.
  const lost = cluster.members[random.below(3)]!;
  rmSync(lost.dataDir, { recursive: true });
  const survivors = cluster.members.filter((member) => member !== lost);
  const before = survivors.map(({ dataDir }) => readFileStats(dataDir));

  const runbook = await runbookFor(cluster, shell);
  expect(runbook.newest.why).toMatch(/^the disk of m\d .* the backup /);
  expect(runbook.newest.sources.map(({ kind }) => kind)).toEqual(['disk', 'disk', 'backup']);
  expect(runbook.steps.find(({ name }) => name === 'recover')!.member).toBe(runbook.newest.sources[0]!.name);
  // Each write is read back at its own revision, which a bump would compact.
  const plan = await planOfSurvivor(cluster, shell, runbook, '--no-bump');
  await shell.paste(plan.steps.find(({ name }) => name === 'save')!.commands.join('\n'));
  expect(survivors.map(({ dataDir }) => readFileStats(dataDir))).toEqual(before);

  await using restored = await follow(plan, shell);
  expect(await missingWrites(restored.rpc, writer.writes)).toEqual([]);
  const backup = plan.steps.find(({ name }) => name === 'backup')!.commands.join('\n');
  expect(await shell.paste(backup)).toContain('it was accepted');
  removeDirectory(directory);
});
