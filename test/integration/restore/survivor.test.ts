// @programs etcd
/** All members are killed under load, and one disk is lost. The data on the newest surviving disk must be recovered. */
import { readdirSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { minorsUnderTest } from '../../../tools/programs.ts';
import { startCluster } from '../../support/cluster.ts';
import { follow, planFor, shellWith } from '../../support/followed-plan.ts';
import { missingWrites, startNotedWriter } from '../../support/noted-writer.ts';
import { until } from '../../support/processes.ts';
import { removeFolder, temporaryFolder } from '../../support/watchdog.ts';

/** Returns the names, sizes and modification times of all files. */
function stateOf(directory: string): unknown {
  const names = readdirSync(directory, { recursive: true, encoding: 'utf8' }).toSorted();
  return names.map((name) => {
    const { size, mtimeMs } = statSync(join(directory, name));
    return [name, size, mtimeMs];
  });
}

test.each(minorsUnderTest())('the printed plan recovers every acknowledged write of etcd %s from the newest disk', async (minor) => {
  const folder = temporaryFolder('survivor');
  const shell = shellWith(minor, folder);
  await using cluster = await startCluster({ minor, members: 3 });
  await shell.paste(`etcd-warden backup --endpoints ${cluster.endpoints.join(',')} --to ${shell.store}`);
  const writer = await startNotedWriter(cluster);
  await until(() => writer.noted.length > 20, 'no writes are acknowledged');
  await delay(Math.random() * 1_000);
  await Promise.all(cluster.members.map((member) => member.kill('SIGKILL')));
  await writer.stop();
  // Any two of three members have every acknowledged write.
  const lost = cluster.members[Math.floor(Math.random() * 3)]!;
  rmSync(lost.dataDir, { recursive: true });
  const left = cluster.members.filter((member) => member !== lost);
  const before = left.map(({ dataDir }) => stateOf(dataDir));

  const plan = await planFor(cluster, shell);
  expect(plan.newest.why).toMatch(/^the disk of m\d .* the backup /);
  expect(plan.newest.sources.map(({ kind }) => kind)).toEqual(['disk', 'disk', 'backup']);
  await shell.paste(plan.steps.find(({ name }) => name === 'save')!.commands.join('\n'));
  expect(left.map(({ dataDir }) => stateOf(dataDir))).toEqual(before);

  await using restored = await follow(plan, shell);
  expect(await missingWrites(restored.rpc, writer.noted)).toEqual([]);
  const accept = plan.steps.find(({ name }) => name === 'accept')!.commands.join('\n');
  expect(await shell.paste(accept)).toContain('is accepted');
  removeFolder(folder);
});
