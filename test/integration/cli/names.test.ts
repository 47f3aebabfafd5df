// @programs etcd-3.6
/** Checks all output about a member whose name is dangerous if it appears unquoted in a command. */
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Finding } from '../../../src/doctor/types.ts';
import { renderPage } from '../../../src/http/page/page.ts';
import { messageFor } from '../../../src/notify/send.ts';
import type { Notice } from '../../../src/notify/types.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { clusterOf, modelOf } from '../../support/page-models.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const NAME = 'm3 $(id)';
/** Matches the start of a command or setting that an operator may paste, on its own line or marked within a sentence. */
const PASTED =
  /(?:^|`|: |\| |&& )\s*(?:etcd-warden|etcdctl|etcdutl|etcd(?! so far:)|systemctl|kubectl|mv|rm|ssh|cat|tar|chown|mkdir)(?= )|^\s*(?:'?--[a-z]|ETCD_[A-Z_]+=)/gm;

let directory: string;
let cluster: Cluster;

beforeAll(async () => {
  directory = temporaryDirectory('names');
  cluster = await startCluster({ minor: '3.6', members: 3, names: ['m1', 'm2', NAME] });
});
afterAll(async () => {
  await cluster?.stop();
  removeDirectory(directory);
});

/** Finds each position where a shell would run `id`. A command ends at the end of its line or at its closing backtick. */
function findInjections(text: string): string[] {
  return [...text.matchAll(PASTED)].flatMap(({ index, 0: start }) => {
    let quoted = start.includes("'");
    for (let at = index + start.length; at < text.length; at++) {
      const character = text[at];
      if (character === "'") quoted = !quoted;
      else if (!quoted && (character === '\n' || character === '`' || character === ';')) return [];
      else if (!quoted && text.startsWith('$(id)', at)) return [text.slice(index, at + 5)];
    }
    return [];
  });
}

/** Returns the strings in a JSON document, except for settings that other tools read verbatim. */
function textsOf(value: unknown, key = ''): string[] {
  if (typeof value === 'string') return [value];
  if (typeof value !== 'object' || value === null || ['flags', 'environment'].includes(key)) return [];
  return Object.entries(value).flatMap(([inner, one]) => textsOf(one, Array.isArray(value) ? key : inner));
}

function withoutNulls(finding: Finding): Finding {
  const known = Object.entries(finding).filter(([, value]) => value !== null);
  return {
    ...(Object.fromEntries(known) as unknown as Finding),
    steps: finding.steps?.map(({ title, commands }) => ({ title, commands })) ?? [],
  };
}

async function expectQuoted(...args: readonly string[]): Promise<string> {
  const access = args.includes('--endpoints') ? [] : ['--endpoints', cluster.members[0]!.endpoint];
  const line = [...args, ...access, '--state-dir', join(directory, 'state'), '--request-timeout', '2s'];
  const outputs: string[] = [];
  for (const json of [false, true]) {
    const { stdout, stderr } = await runInProcess([...line, ...(json ? ['--json'] : [])]);
    const texts = json ? textsOf(JSON.parse(stdout)) : [stdout];
    const printed = [...texts, stderr].join('\n');
    expect(findInjections(printed), args.join(' ')).toEqual([]);
    outputs.push(printed);
  }
  return outputs.join('\n');
}

test('the detector finds unquoted names', () => {
  expect(findInjections(`start it, or \`etcd-warden member replace ${NAME}\``)).toHaveLength(1);
  expect(findInjections(`ETCD_NAME="${NAME}"\n  --name=${NAME}`)).toHaveLength(2);
  expect(findInjections(`${NAME} is down: \`etcd-warden member replace '${NAME}'\`, or start ${NAME}`)).toEqual([]);
});

test('commands in all output quote the member name', async () => {
  const store = join(directory, 'store');
  const onDisk = ['--data-dir', join(directory, 'data $(id)')];
  const printed = [
    await expectQuoted('backup', '--to', store),
    await expectQuoted('restore', '--latest', '--plan', '--platform', 'systemd', '--from', store, ...onDisk),
    await expectQuoted('member', 'replace', NAME, '--healthy', '--dry-run', ...onDisk),
  ];
  await cluster.members[2]!.kill();
  printed.push(
    await expectQuoted('status', '--verbose', '--from', store),
    await expectQuoted('member', 'list'),
    await expectQuoted('member', 'add', 'm4', '--peer-urls', 'http://127.0.0.1:1', '--dry-run'),
    await expectQuoted('member', 'replace', NAME, '--dry-run'),
    await expectQuoted('defrag', '--all', '--dry-run'),
    await expectQuoted('doctor', '--verbose', '--from', store),
  );
  expect(printed.join('\n')).toContain(`etcd-warden member replace '${NAME}'`);
  expect(printed.join('\n')).toContain(`member add '${NAME}'`);

  // The daemon shows the same findings on its status page and sends them as notifications.
  const report = await runInProcess(['doctor', '--from', store, '--endpoints', cluster.members[0]!.endpoint, '--json']);
  const { checks } = report.json<{ checks: { findings: Finding[] }[] }>();
  const findings = checks.flatMap((check) => check.findings);
  const page = renderPage(modelOf([clusterOf('main', { findings: findings.map(withoutNulls) })]));
  const shown = page
    .replaceAll('&#39;', "'")
    .replaceAll('&quot;', '"')
    .replaceAll(/<\/?(?:li|ol|p|pre|div|h\d)\b[^>]*>/g, '\n')
    .replaceAll(/<[^>]*>/g, '');
  expect(shown).toContain(`etcd-warden member replace '${NAME}'`);
  expect(findInjections(shown)).toEqual([]);
  const notices = findings.map(({ code, measured }): Notice => ({
    cluster: 'main',
    code,
    severity: 'warning',
    text: measured,
    resolved: false,
    sinceMs: 0,
  }));
  const message = messageFor('webhook', notices, { url: 'http://127.0.0.1', secret: undefined, nowMs: 0 });
  expect(textsOf(message.body).join('\n')).toContain(NAME);
  expect(textsOf(message.body).flatMap(findInjections)).toEqual([]);
});
