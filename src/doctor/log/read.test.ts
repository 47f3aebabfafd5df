import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { gzipSync } from 'node:zlib';
import { describe, expect, it } from 'vitest';
import { electionCauseOf, reasonOf } from './elections.ts';
import { type LogReport, readLog } from './read.ts';
import type { WardenError } from '../../errors.ts';

const SAMPLES = join(import.meta.dirname, '../../../test/fixtures/etcd-logs');
const NOW = new Date('2026-12-22T00:00:00Z');

function sample(name: string): string {
  return readFileSync(join(SAMPLES, `${name}.txt`), 'utf8');
}

function read(content: string | Buffer, chunkBytes = 10_000): Promise<LogReport> {
  const bytes = Buffer.from(content as string);
  const chunks = Array.from({ length: Math.ceil(bytes.length / chunkBytes) }, (_, index) =>
    bytes.subarray(index * chunkBytes, (index + 1) * chunkBytes),
  );
  return readLog(Readable.from(chunks), { signal: new AbortController().signal, now: () => NOW });
}

function timeline({ elections, names }: LogReport): string[] {
  return elections.kept.map(
    (election) => `${election.term} ${names.label(election.from)} ${names.label(election.to)} ${electionCauseOf(election)}`,
  );
}

describe('elections', () => {
  it('explains the elections of each release, in each log format', async () => {
    expect(timeline(await read(sample('elections-3.6')))).toEqual([
      '3 m1 m3 silent',
      '4 m3 m1 handed-over',
      '5 m1 m3 ended',
      '6 m3 m2 stopped',
    ]);
    expect(timeline(await read(sample('elections-3.5')))).toEqual([
      '3 m2 m1 standstill',
      '4 m1 m2 handed-over',
      '5 m2 m3 restarted',
      '6 m3 m1 stopped',
    ]);
    expect(timeline(await read(sample('elections-3.7-console')))).toEqual([
      '3 m1 m2 standstill',
      '4 m2 m3 handed-over',
      '5 m3 m1 ended',
      '6 m1 m2 stopped',
    ]);
    expect(timeline(await read(sample('elections-3.4-zap')))).toEqual([
      '3 m2 m1 standstill',
      '4 m1 m2 handed-over',
      '5 m2 m1 restarted',
      '6 m1 m3 ended',
    ]);
    const [m2, m3] = ['ec0b271dcf405998', 'f74a8684eed458fe'];
    // The text format of 3.4 names only the member that writes the log.
    expect(timeline(await read(sample('elections-3.4')))).toEqual([
      `3 m1 ${m2} standstill`,
      `4 ${m2} ${m3} unclear`,
      `5 ${m3} m1 ended`,
      `6 m1 ${m2} stopped`,
    ]);
  });

  it('reports how long there was no leader, from the last sign of the old leader', async () => {
    const { elections } = await read(sample('elections-3.6'));
    // Paused: the election timeout of 1 s expired. Transferred: immediately. Killed: 1.2 s after its connections closed.
    expect(elections.kept.map(({ leaderlessMs }) => Math.round(leaderlessMs! / 100))).toEqual([10, 0, 12, 0]);
    expect(elections.longest[0]?.term).toBe(5);
    expect(elections.losses).toEqual([
      { id: '5fc863eeff3994aa', times: 2 },
      { id: 'a4602c7eb0116df8', times: 2 },
    ]);
  });

  it("does not repeat etcd's claim of a slow disk", async () => {
    const { elections, names } = await read(sample('elections-3.5'));
    expect(reasonOf(elections.kept[0]!, names)).toBe(
      'm2 stalled, heartbeats were 3.8s late: paused, starved of CPU or a slow disk, but no slow sync was logged',
    );
  });

  it('reads the logs of several members in one file, and counts each election once', async () => {
    const { elections, members, gaps } = await read(sample('elections-3.6') + sample('elections-3.6'));
    expect([elections.count, members.length, gaps]).toEqual([4, 1, []]);
  });
});

describe('fatal errors', () => {
  const commands = ({ findings }: LogReport) =>
    findings.flatMap(({ code, steps = [] }) => [code, ...steps.flatMap((step) => step.commands)]);

  it('names the cause and the command that replaces the member', async () => {
    for (const [name, code, member] of [
      ['wal-damaged-3.6', 'wal-damaged', 'm3'],
      ['snapshot-missing-3.4', 'snapshot-missing', 'm3'],
      ['snapshot-missing-3.5', 'snapshot-missing', 'm2'],
      ['entries-lost-3.7', 'entries-lost', 'm3'],
      ['other-cluster-3.6', 'other-cluster', 'm3'],
    ] as const) {
      const report = await read(sample(name));
      expect(commands(report), name).toEqual([
        code,
        `etcd-warden member replace ${member} --dry-run`,
        `etcd-warden member replace ${member} --yes --data-dir /var/lib/etcd/${member}`,
        // It may be the only member.
        ...(code === 'other-cluster' ? [] : [`etcd-warden recover --data-dir /var/lib/etcd/${member}`]),
      ]);
      expect(report.verdict).toBe('bad');
    }
  });

  it('only warns of an error from which the member recovered', async () => {
    const { findings, verdict } = await read(
      sample('snapshot-missing-3.5').replaceAll('2026-12-21', '2026-12-20') + sample('elections-3.5'),
    );
    expect([findings.map(({ code }) => code), verdict]).toEqual([['exited-earlier'], 'warn']);
  });

  it('reports the latest error even if an older log follows it', async () => {
    const { findings } = await read(sample('snapshot-missing-3.5') + sample('elections-3.5'));
    expect(findings).toMatchObject([{ code: 'snapshot-missing' }]);
  });
});

/** Serializes JSON as Python does, with a space after each colon and comma. */
function dumps(value: unknown): string {
  if (typeof value !== 'object' || value === null) return JSON.stringify(value);
  if (Array.isArray(value)) return `[${value.map(dumps).join(', ')}]`;
  const fields = Object.entries(value).map(([name, field]) => `${JSON.stringify(name)}: ${dumps(field)}`);
  return `{${fields.join(', ')}}`;
}

function sorted(fields: Record<string, unknown>): Record<string, unknown> {
  return Object.fromEntries(Object.entries(fields).toSorted(([a], [b]) => (a < b ? -1 : 1)));
}

describe('log wrappers and encodings', () => {
  const plain = sample('elections-3.6');
  const lines = plain.trimEnd().split('\n');
  const each = (change: (line: string) => string): string => lines.map((line) => `${change(line)}\n`).join('');
  const stamp = '2026-12-21T05:39:20.123456789Z';
  const wrapped: Record<string, string | Buffer> = {
    'a container runtime': each((line) => `${stamp} stderr F ${line}`),
    Docker: each((line) => JSON.stringify({ log: `${line}\n`, stream: 'stderr', time: stamp })),
    'kubectl with times': each((line) => `${stamp} ${line}`),
    'kubectl with names': each((line) => `[pod/etcd-cp1/etcd] ${line}`),
    'docker compose': each((line) => `etcd-1  | ${line}`),
    journalctl: each((line) => `Dec 21 05:39:20 cp1 etcd[812]: ${line}`),
    'journalctl -o short-iso': each((line) => `2026-12-21T05:39:20+0000 cp1 etcd[812]: ${line}`),
    'journalctl -o json': each((line) => JSON.stringify({ __REALTIME_TIMESTAMP: '1797831560123456', _HOSTNAME: 'cp1', MESSAGE: line })),
    'json.dumps': each((line) => dumps(JSON.parse(line))),
    'a collector that sorts fields': each((line) => JSON.stringify(sorted({ ...JSON.parse(line), host: 'cp1' }))),
    'a collector that nests fields': each((line) => dumps({ stream: 'stderr', log: JSON.parse(line), time: stamp })),
    jq: each((line) => JSON.stringify(JSON.parse(line), undefined, 2)),
    'a CSV export': each((line) => `${stamp},"${line.replaceAll('"', '""')}"`),
    logfmt: each((line) => `time=${stamp} content=${JSON.stringify(line)}`),
    'journalctl -r': lines.toReversed().join('\n'),
    gzip: gzipSync(plain),
    Windows: each((line) => `${line}\r`),
    PowerShell: Buffer.from(`\ufeff${plain}`, 'utf16le'),
    'UTF-16BE': Buffer.from(`\ufeff${plain}`, 'utf16le').swap16(),
    'UTF-8 with a byte order mark': `\ufeff${plain}`,
  };

  it.each(Object.keys(wrapped))('reads lines from %s', async (name) => {
    expect(timeline(await read(wrapped[name]!))).toEqual(timeline(await read(plain)));
  });

  it('reads what etcd 3.4 sends to the journal, with the journal timestamps', async () => {
    const text = sample('elections-3.4').replaceAll(/^\d{4}-\d\d-(\d\d) (\S{8})\S* \w \| [\w/]+: /gm, 'Dec $1 $2 cp1 etcd[812]: ');
    const { elections, startMs } = await read(text.replaceAll(/^raft/gm, 'Dec 21 05:41:47 cp1 etcd[812]: raft'));
    expect([elections.count, new Date(startMs!).toISOString()]).toEqual([4, '2026-12-21T05:41:46.000Z']);
  });
});

describe.each(['elections-3.6', 'elections-3.5', 'elections-3.4', 'elections-3.7-console'])('%s as people get it', (name) => {
  const lines = sample(name).trimEnd().split('\n');
  const wrap = (line: string, width: number): string[] => line.match(new RegExp(`.{1,${width}}`, 'gu')) ?? [];
  const onScreen = lines.map((line) => line.split('\t').reduce((text, part) => text.padEnd(text.length - (text.length % 8) + 8) + part));
  const prefixed = (prefix: (index: number) => string): string[] => lines.map((line, index) => prefix(index) + line);
  const half = Math.floor(lines.length * 0.6);
  const forms: Record<string, readonly string[]> = {
    'newest first': lines.toReversed(),
    'in rotated files, newest first': [...lines.slice(half), ...lines.slice(0, half)],
    'in overlapping files': [...lines.slice(half - 30), ...lines.slice(0, half)],
    shuffled: lines.map((_, index) => lines[(index * 53) % lines.length]!),
    sorted: lines.toSorted(),
    'in a German journal': prefixed(() => 'Dez 21 05:39:20 cp1 etcd[812]: '),
    'in a Chinese journal': prefixed(() => '12月 21 05:39:20 cp1 etcd[812]: '),
    'from grep -Hn': prefixed((index) => `/var/log/etcd.log:${index}:`),
    'from cat -n': prefixed((index) => `  ${index}\t`),
    'after an epoch': prefixed((index) => `${1_797_831_560_000 + index} `),
    'from docker compose in color': prefixed(() => '\u001b[36metcd-1  |\u001b[0m '),
    'from a log viewer': JSON.stringify(lines.map((line) => ({ line })).toReversed(), undefined, 2).split('\n'),
  };

  it.each(Object.keys(forms))('has the same elections %s', async (form) => {
    const leaders = ({ elections }: LogReport): string[] => elections.kept.map(({ term, from, to }) => `${term} ${from} ${to}`);
    const report = await read(forms[form]!.join('\n'));
    expect([leaders(report), report.gaps]).toEqual([leaders(await read(sample(name))), []]);
  });

  const wrappedForms: Record<string, readonly string[]> = {
    'wrapped at 80 columns': onScreen.flatMap((line) => wrap(line, 80)),
    'copied from a terminal': onScreen.flatMap((line) => wrap(`Dec 21 05:39:20 cp1 etcd[812]: ${line}`, 132).map((part) => part.trimEnd())),
    'wrapped at words': onScreen.flatMap((line) => line.match(/.{1,100}$|.{1,99} |.{100}/gu) ?? []),
  };

  it.each(Object.keys(wrappedForms))('names wrapping as the reason why it cannot be read whole, %s', async (form) => {
    const explanation = await read(wrappedForms[form]!.join('\n')).then(
      ({ gaps }) => gaps.join('\n'),
      (error: WardenError) => error.hint,
    );
    expect(explanation).toContain('cuts or wraps lines');
  });
});

describe('slow requests', () => {
  const time = '2026-12-21T05:50:00.000Z';
  const msg = 'apply request took too long';
  const fields = (took: string) => ({ took, 'expected-duration': '100ms', prefix: 'read-only range ', request: 'key:"/a" ' });
  const entry = (took: string) => ({ level: 'warn', ts: time, caller: 'txn/util.go:93', msg, ...fields(took) });
  const json = (took: string): string => JSON.stringify(entry(took));
  const text = (took: string): string => `read-only range request "key:\\"/a\\" " with result "size:5" took too long (${took}) to execute`;
  const formats: Record<string, (took: string) => string> = {
    JSON: json,
    'JSON with spaces': (took) => dumps(entry(took)),
    'JSON with sorted fields': (took) => JSON.stringify(sorted(entry(took))),
    'JSON with the threshold first': (took) => json(took).replace(/("took":"[^"]*"),("expected-duration":"100ms")/, '$2,$1'),
    Docker: (took) => JSON.stringify({ log: `${json(took)}\n`, stream: 'stderr', time }),
    console: (took) => `${time}\twarn\ttxn/util.go:93\t${msg}\t${dumps(fields(took))}`,
    'the text of 3.4': (took) => `2026-12-21 05:50:00.000000 W | etcdserver: ${text(took)}`,
    'the text of 3.4 on Windows': (took) => `2026-12-21 05:50:00.000000 W | etcdserver: ${text(took)}\r`,
    'the journal of 3.4': (took) => `Dec 21 05:50:00 cp1 etcd[812]: ${text(took)}`,
  };
  const start = '2026-12-21 05:49:00.000000 I | etcdserver: starting member 5fc863eeff3994aa in cluster a4602c7eb0116df8\n';

  it.each(Object.keys(formats))('are counted by their duration, wherever they are, in %s', async (format) => {
    const lines = ['450ms', '999.999ms', '87.5µs', '1.45s', '1m0.5s'].map((took) => `${formats[format]!(took)}\n`).join('');
    const first = format === 'the journal of 3.4' ? start.replace(/^.*etcdserver:/, 'Dec 21 05:49:00 cp1 etcd[812]:') : start;
    expect(await read(first + lines.repeat(20), 1_000)).toMatchObject({
      verdict: 'ok',
      subsecondSlowRequests: 60,
      unassignedSlowRequests: 0,
      members: [{ slowRequests: 40, longestRequestMs: 60_500 }],
    });
  });

  it('are counted in a log that does not name its member', async () => {
    const report = await read(`${json('450ms')}\n${json('2s')}\n`);
    expect(report).toMatchObject({ verdict: 'ok', subsecondSlowRequests: 1, unassignedSlowRequests: 1 });
  });

  it('of under a second are no gap in the mixed log of several members', async () => {
    const raft = (id: string): string => `raft2026/12/21 05:49:30 INFO: raft.node: ${id} elected leader 5fc863eeff3994aa at term 2\n`;
    const mixed = ['5fc863eeff3994aa', 'ec0b271dcf405998', '5fc863eeff3994aa'].map(raft).join('');
    expect(await read(mixed + json('450ms'))).toMatchObject({ gaps: [], subsecondSlowRequests: 1 });
    expect((await read(mixed + json('2s'))).gaps).toHaveLength(1);
  });

  it('are not counted if the line is cut in the duration', async () => {
    const report = await read(start + json('450ms').replace(/450ms.*/, '450m'));
    expect(report).toMatchObject({ subsecondSlowRequests: 0, members: [{ slowRequests: 0 }] });
  });
});

describe('lines that are not understood', () => {
  it('are counted', async () => {
    expect(await read(`$ cat etcd.log\n\n${sample('elections-3.6')}^C\n`)).toMatchObject({ unrecognizedLines: 2, verdict: 'ok' });
  });

  it('make the verdict unknown if a pager has cut them', async () => {
    const { verdict, gaps } = await read(sample('elections-3.6').replaceAll(/^(.{140}).+$/gm, '$1>'));
    expect([verdict, gaps]).toEqual(['unknown', [expect.stringContaining('elections may be missing')]]);
  });

  it.each(['Dez', 'déc.', 'дек', '12月'])('do not include journal lines with the month %s', async (month) => {
    const { startMs } = await read(`${month} 21 05:41:46 cp1 etcd[812]: ready to serve client requests\n`);
    expect(startMs).toBe(Date.parse('2026-12-21T05:41:46Z'));
  });
});

describe('bad input', () => {
  it('reads a log that was truncated at both ends', async () => {
    const text = sample('elections-3.6');
    expect((await read(text.slice(40_00, -100))).elections.count).toBe(4);
    const { elections, gaps } = await read(gzipSync(text).subarray(0, -500));
    expect(elections.count).toBeGreaterThan(0);
    expect(gaps).toEqual(['the gzip file is truncated, so the rest of the log is unknown']);
  });

  it.each([
    ['UTF-16 without a byte order mark', Buffer.from(sample('elections-3.6'), 'utf16le'), 'iconv'],
    ['CR alone', Buffer.from(sample('elections-3.6').replaceAll('\n', '\r')), 'tr '],
    ['gzip', gzipSync(gzipSync(sample('elections-3.6'))), 'gzip'],
  ])('names %s if it cannot read it, and the command that helps', async (cause, bytes, command) => {
    await expect(read(bytes)).rejects.toMatchObject({ message: expect.stringContaining(cause), hint: expect.stringContaining(command) });
  });

  it('bounds memory use for an overlong line', async () => {
    const { elections } = await read(`${'x'.repeat(5_000_000)}\n${sample('elections-3.6')}`, 100_000);
    expect(elections.count).toBe(4);
  });

  it.each([
    ['', 'an empty file'],
    ['I1221 05:39:20.123456       1 controller.go:12] started\n', 'the log of a Kubernetes component, such as kube-apiserver or kubelet'],
    ['{"level":30,"time":1,"msg":"started"}\n', 'the log of a different application, perhaps etcd-warden itself'],
    ['{"level":"info","ts":"2026-12-21T05:39:20Z","caller":"app/main.go:1","msg":"started"}\n', 'the JSON log of a different application'],
    ['apiVersion: v1\nkind: Pod\n', 'a Kubernetes manifest'],
    ['hello\n', 'text without etcd log lines'],
    ['PK\u0003\u0004abc', 'a zip file'],
  ])('refuses %j', async (text, name) => {
    await expect(read(text)).rejects.toMatchObject({
      code: 'usage',
      message: expect.stringContaining(`this is not an etcd log, but ${name}`),
    });
  });

  it('refuses a database and a WAL, and identifies them', async () => {
    const data = join(SAMPLES, '../release-0.1.0/etcd/member');
    await expect(read(readFileSync(join(data, 'snap/db')))).rejects.toMatchObject({
      code: 'usage',
      message: expect.stringContaining('an etcd database'),
    });
    await expect(read(readFileSync(join(data, 'wal/0000000000000000-0000000000000000.wal')))).rejects.toMatchObject({
      code: 'usage',
      message: expect.stringContaining('an etcd WAL file'),
    });
  });
});
