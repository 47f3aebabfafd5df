import { Readable } from 'node:stream';
import { describe, expect, it } from 'vitest';
import { electionCauseOf, MAX_KEPT_ELECTIONS } from './elections.ts';
import { type LogReport, readLog } from './read.ts';

const START = Date.parse('2026-12-21T05:00:00Z');
const [A, B, C] = ['aaaaaaaaaaaaaaa1', 'bbbbbbbbbbbbbbb2', 'ccccccccccccccc3'] as const;

/** Formats a log line as zap does. */
function line(seconds: number, msg: string, fields: Readonly<Record<string, unknown>> = {}): string {
  const ts = new Date(START + seconds * 1000).toISOString();
  return JSON.stringify({ level: 'info', ts, caller: 'etcdserver/server.go:1', msg, ...fields });
}

const leads = (seconds: number, term: number, self: string, to: string) =>
  line(seconds, `raft.node: ${self} elected leader ${to} at term ${term}`);
const changes = (seconds: number, term: number, self: string, from: string, to: string) =>
  line(seconds, `raft.node: ${self} changed leader from ${from} to ${to} at term ${term}`);
const loses = (seconds: number, term: number, self: string, from: string) =>
  line(seconds, `raft.node: ${self} lost leader ${from} at term ${term}`);
const late = (seconds: number, exceeded: string) =>
  line(seconds, 'leader failed to send out heartbeat on time; took too long, leader is overloaded likely from slow disk', {
    'exceeded-duration': exceeded,
  });

function read(...lines: readonly string[]): Promise<LogReport> {
  const input = Readable.from([Buffer.from(`${lines.join('\n')}\n`)]);
  return readLog(input, { signal: new AbortController().signal, now: () => new Date(START) });
}

const causes = ({ elections }: LogReport) => elections.kept.map(electionCauseOf);

describe('the reason why a leader lost leadership', () => {
  it('is the disk only if a WAL sync was slow', async () => {
    const before = [leads(0, 2, A, A), late(10, '2.5s')];
    const after = changes(10.1, 3, A, A, B);
    expect(causes(await read(...before, after))).toEqual(['standstill']);
    expect(causes(await read(...before, line(10, 'slow fdatasync', { took: '2.6s' }), after))).toEqual(['slow-disk']);
    // A slow sync an hour earlier does not count.
    expect(causes(await read(leads(0, 2, A, A), line(1, 'slow fdatasync', { took: '2.6s' }), changes(3600, 3, A, A, B)))).toEqual([
      'standstill',
    ]);
  });

  it('is lost quorum if the leader stepped down on its own', async () => {
    const quorum = line(10, `${A} stepped down to follower since quorum is not active`);
    expect(causes(await read(leads(0, 2, A, A), quorum, loses(10, 2, A, A), leads(12, 3, A, B)))).toEqual(['no-quorum']);
  });

  it('is another member if that member requests votes while the leader is alive', async () => {
    const vote = line(
      10,
      `${A} [logterm: 2, index: 9, vote: 0] ignored MsgVote from ${C} [logterm: 2, index: 8] at term 2: lease is not expired`,
    );
    expect(causes(await read(leads(0, 2, A, B), vote, loses(11, 3, A, B), leads(12, 3, A, B)))).toEqual(['disturbed']);
  });

  it('is not sought, and no election is counted, if only this member lost contact with the leader', async () => {
    const { elections, members } = await read(leads(0, 2, A, B), loses(10, 2, A, B), leads(15, 2, A, B));
    expect([elections.count, members[0]?.contactLosses]).toEqual([0, 1]);
  });
});

describe('the log of a member that belongs to a different cluster', () => {
  const start = (name: string) => line(0, 'starting an etcd server', { 'etcd-version': '3.6.16', name, 'data-dir': '/data' });
  const lists = (id: string) => line(0, 'added member', { 'added-peer-id': id, 'added-peer-peer-urls': [`http://${id}:2380`] });
  const refused = (seconds: number, caller: string) =>
    line(seconds, 'request cluster ID mismatch', {
      'local-member-id': A,
      'local-member-cluster-id': 'aaaa',
      'remote-peer-server-name': caller,
      'remote-peer-cluster-id': 'f00d',
    });
  const calls = [refused(8, B), refused(9, C)];
  const found = ({ findings }: LogReport) => findings.map(({ code, subject }) => [code, subject]);

  it('names this member, not the healthy ones that call it', async () => {
    // The member is its own leader, or waits for members that do not exist.
    for (const state of [
      [lists(A), leads(1, 2, A, A)],
      [lists(A), lists('dddddddddddddddd'), line(7, `${A} is starting a new election at term 2`)],
    ]) {
      const report = await read(start('m1'), ...state, ...calls);
      expect(found(report)).toEqual([['other-cluster', 'm1']]);
      expect(report.findings[0]?.measured).toMatch(/^this is the log of m1, .* 2 members of cluster f00d expect m1/);
      expect(report.findings[0]?.steps?.at(-1)?.commands).toEqual(['etcd-warden member replace m1 --yes --data-dir /data']);
    }
  });

  it("is recognized without raft's lines", async () => {
    expect(found(await read(...calls))).toEqual([['other-cluster', A]]);
  });

  it('leaves the decision to an operator if two members belong to different clusters and no third one responds', async () => {
    const { findings } = await read(start('m1'), lists(A), leads(1, 2, A, A), refused(9, B));
    expect(findings.map(({ subject, steps }) => [subject, steps])).toEqual([[`m1 or ${B}`, undefined]]);
  });

  it('does not blame a member that is in contact with its peers, even if it sends the requests', async () => {
    expect(found(await read(start('m1'), lists(A), lists(B), leads(1, 2, A, A), ...calls))).toEqual([['stranger-calls', 'm1']]);
    expect(found(await read(leads(1, 2, A, C), ...calls))).toEqual([['stranger-calls', A]]);
    // The log starts after the member became the leader.
    expect(found(await read(line(1, 'peer became active', { 'peer-id': B }), ...calls))).toEqual([['stranger-calls', A]]);
  });
});

describe('a member without a leader', () => {
  const lost = [
    loses(10, 2, A, B),
    line(10, `${A} is starting a new election at term 2`),
    line(11, 'lost TCP streaming connection with remote peer', { 'remote-peer-id': B, error: 'EOF' }),
    line(14, 'prober detected unhealthy status', { 'remote-peer-id': C, error: 'i/o timeout' }),
    line(16, 'serving /health false; no leader'),
    line(22, `${A} is starting a new election at term 2`),
  ];

  it('is reported with the time, and with advice to read the logs of the other members', async () => {
    const { findings } = await read(leads(0, 2, A, B), ...lost);
    expect(findings).toMatchObject([
      {
        code: 'leader-missing',
        subject: A,
        measured: `${A} had no leader from 2026-12-21T05:00:10Z until the end of the log, 12s later; the previous leader was ${B}`,
        evidence: [expect.stringContaining(`${B} were closed or refused`), expect.stringContaining(`${C} did not respond`)],
        remedy: expect.stringContaining(`the logs of ${B} and ${C}`),
      },
    ]);
    // A log at the warn level lacks raft's lines, which have the info level.
    const warnings = [10, 16, 22].map((seconds) => line(seconds, 'serving /health false; no leader'));
    expect((await read(...warnings)).findings.map(({ measured }) => measured)).toEqual([expect.stringContaining('12s later')]);
  });

  it('is no longer a problem once it has found a leader', async () => {
    const { findings, members } = await read(leads(0, 2, A, B), ...lost, leads(22.5, 2, A, B));
    expect([findings, members[0]?.longestContactLossMs]).toEqual([[], 12_500]);
    expect((await read(leads(0, 2, A, B), ...lost, leads(22.5, 3, A, C))).elections.longest[0]?.leaderlessMs).toBe(12_500);
  });
});

describe('a Go panic', () => {
  const start = line(0, 'starting an etcd server', { 'etcd-version': '3.6.16', name: 'm1' });
  const codes = async (...lines: readonly string[]) => (await read(start, ...lines)).findings.map(({ code, measured }) => [code, measured]);

  it('on a damaged page is a damaged database', async () => {
    const page = 'panic: assertion failed: Page expected to be: 107, but self identifies as 155';
    expect(await codes(page, '', 'goroutine 1 [running]:')).toEqual([
      ['database-damaged', `etcd exited at 2026-12-21T05:00:00.000Z: ${page}`],
    ]);
    const unknown = 'panic: runtime error: index out of range [9] with length 3';
    expect(await codes(unknown, 'go.etcd.io/bbolt.(*Cursor).search(0xc000)')).toEqual([
      ['database-damaged', expect.stringContaining('index out of range')],
    ]);
    expect(await codes(unknown, 'main.main()')).toEqual([['start-failed', expect.stringContaining('index out of range')]]);
  });

  it("repeats etcd's last message, and is not counted twice", async () => {
    const lastMessage = line(1, 'failed to open database', { error: 'invalid database' }).replace('info', 'panic');
    expect(await codes(lastMessage, 'panic: failed to open database', 'go.etcd.io/bbolt.Open(0x1)')).toEqual([
      ['database-damaged', 'etcd exited at 2026-12-21T05:00:01.000Z: invalid database'],
    ]);
  });
});

describe('findings', () => {
  it('mention a slow disk if elections follow its slow syncs, even if another member led', async () => {
    const slow = (seconds: number) => line(seconds, 'slow fdatasync', { took: '2.6s', 'expected-duration': '1s' });
    const { findings } = await read(
      leads(0, 2, A, B),
      slow(10),
      loses(11, 3, A, B),
      leads(12, 3, A, C),
      slow(60),
      loses(61, 4, A, C),
      leads(62, 4, A, B),
    );
    expect(findings).toMatchObject([
      {
        code: 'slow-disk',
        subject: A,
        measured: `2 WAL syncs on ${A} took over a second, the longest 2.6s, and 2 elections followed within seconds`,
      },
    ]);
  });

  it('report elections that repeat within minutes, and what etcd claims about the disk', async () => {
    const lines = Array.from({ length: 4 }, (_, index) => [
      late(index * 60 + 59, '1.5s'),
      changes(index * 60 + 60, index * 2 + 3, A, A, B),
      changes(index * 60 + 61, index * 2 + 4, A, B, A),
    ]);
    const { findings, verdict } = await read(leads(0, 2, A, A), ...lines.flat());
    expect(verdict).toBe('bad');
    expect(findings).toMatchObject([
      {
        code: 'leader-changes',
        measured: '8 elections within 3m1s',
        evidence: expect.arrayContaining([
          'etcd blamed a slow disk for 4 late heartbeats, but logged no WAL sync that took over a second: the log does not prove a slow disk',
        ]),
      },
    ]);
  });

  it('omit leadership transfers and single elections', async () => {
    const moves = Array.from({ length: 9 }, (_, index) => {
      const [from, to] = index % 2 === 0 ? [A, B] : [B, A];
      return [
        line(index * 10 + 9, `${A} [term ${index + 2}] starts to transfer leadership to ${to}`),
        changes(index * 10 + 10, index + 3, A, from, to),
      ];
    });
    expect(await read(leads(0, 2, A, A), ...moves.flat())).toMatchObject({ verdict: 'ok', findings: [], elections: { count: 9 } });
    expect((await read(leads(0, 2, A, A), changes(60, 3, A, A, B))).verdict).toBe('ok');
  });

  it('name the member at whose address a different cluster responds', async () => {
    const ignored = line(9, 'request sent was ignored by remote peer due to cluster ID mismatch', {
      'local-member-id': A,
      'remote-peer-id': B,
      'remote-peer-cluster-id': 'f00d',
    });
    const members = line(0, 'starting an etcd server', {
      'etcd-version': '3.6.16',
      name: 'm1',
      'initial-cluster': 'm1=http://10.0.0.1:2380,m 2=http://10.0.0.2:2380',
    });
    const added = line(0, 'added member', { 'local-member-id': A, 'added-peer-id': B, 'added-peer-peer-urls': ['http://10.0.0.2:2380'] });
    const { findings } = await read(members, added, leads(1, 2, A, A), ignored);
    expect(findings.map(({ code, subject }) => [code, subject])).toEqual([['other-cluster', 'm 2']]);
    expect(findings[0]?.steps?.at(-1)?.commands).toEqual(["etcd-warden member replace 'm 2' --yes"]);
    // The problem has since been fixed.
    expect((await read(members, added, leads(1, 2, A, A), ignored, line(9.5, 'peer became active', { 'peer-id': B }))).findings).toEqual(
      [],
    );
  });

  it('only warn of an error once the member was replaced', async () => {
    const start = (seconds: number) => line(seconds, 'starting an etcd server', { 'etcd-version': '3.6.16', name: 'm1' });
    const fails = line(2, 'tocommit(395) is out of range [lastIndex(44)]. Was the raft log corrupted, truncated, or lost?').replace(
      'info',
      'panic',
    );
    const broken = [start(0), line(1, `${A} became follower at term 2`), leads(1, 2, A, B), fails];
    expect((await read(...broken)).findings.map(({ code }) => code)).toEqual(['entries-lost']);
    expect(await read(...broken, start(60), leads(61, 2, C, B), line(62, 'ready to serve client requests'))).toMatchObject({
      verdict: 'warn',
      findings: [{ code: 'exited-earlier', measured: expect.stringContaining('tocommit(395)') }],
    });
  });

  it('do not blame a member whose log ends without an election', async () => {
    const ignored = line(9, 'request sent was ignored by remote peer due to cluster ID mismatch', {
      'local-member-id': A,
      'remote-peer-id': B,
    });
    expect((await read(ignored)).findings.map(({ subject }) => subject)).toEqual([B]);
    // Neither of two members has a majority.
    const undecided = await read(ignored, line(9, `${A} is starting a new election at term 2`));
    expect(undecided.findings.map(({ subject, steps }) => [subject, steps])).toEqual([[`${A} or ${B}`, undefined]]);
  });

  it('name a WAL directory that is a mount point', async () => {
    const { findings } = await read(
      line(0, 'starting an etcd server', { 'etcd-version': '3.6.16', name: 'm1' }),
      line(1, 'failed to create WAL', { level: 'panic', error: 'unlinkat /mnt/wal: device or resource busy' }),
    );
    expect(findings).toMatchObject([{ code: 'start-failed', remedy: expect.stringContaining('--wal-dir to a subdirectory') }]);
  });

  it('report a repeatedly failing start once', async () => {
    const starts = Array.from({ length: 5 }, (_, index) => [
      line(index * 10, 'starting an etcd server', { 'etcd-version': '3.6.16', name: 'm1' }),
      line(index * 10 + 1, 'discovery failed', { error: 'listen tcp 10.0.0.1:2380: bind: address already in use' }),
    ]);
    const { findings } = await read(...starts.flat());
    expect(findings).toMatchObject([
      { code: 'start-failed', subject: 'm1', measured: expect.stringMatching(/^etcd exited 5 times, .* address already in use$/) },
    ]);
  });
});

describe('the journal of a host', () => {
  const start = (seconds: number) => line(seconds, 'starting an etcd server', { 'etcd-version': '3.6.16', name: 'm1' });
  const run = (seconds: number, term: number) => [
    start(seconds),
    line(seconds, `newRaft ${A} [`),
    leads(seconds, term, A, A),
    line(seconds, 'ready to serve client requests'),
  ];
  /** The host is nine hours ahead of UTC. */
  const journal = (seconds: number, writer: string, text: string) =>
    `Dec 21 ${new Date(START + (seconds + 9 * 3600) * 1000).toISOString().slice(11, 19)} host ${writer}: ${text}`;
  const running = (seconds: number, term: number) => run(seconds, term).map((text) => journal(seconds, 'etcd[7]', text));
  const killed = (seconds: number) => journal(seconds, 'kernel', 'Out of memory: Killed process 7 (etcd) total-vm:9kB, anon-rss:8kB');
  const loop = [0, 1, 2, 3, 4, 5].flatMap((index) => [...running(index * 60, index + 2), killed(index * 60 + 30)]);

  it('blames memory, and not the leader, for a member that is killed again and again', async () => {
    for (const lines of [loop, loop.toReversed()])
      expect((await read(...lines)).findings).toMatchObject([
        {
          code: 'out-of-memory',
          subject: 'm1',
          measured: expect.stringMatching(/^etcd exited 6 times, the last time at 2026-12-21T05:05:30/),
        },
      ]);
  });

  it('only warns once etcd runs again, although systemd logs local time and etcd logs UTC', async () => {
    const report = await read(...loop, ...running(400, 9));
    expect(report).toMatchObject({ verdict: 'warn', findings: [{ code: 'exited-earlier', remedy: expect.stringContaining('memory') }] });
  });

  it('has failures of other services, which do not count', async () => {
    const others = [
      journal(9, 'dockerd[8]', 'panic: runtime error: index out of range'),
      journal(9, 'dockerd[8]', 'time="2026-12-21T05:00:09Z" level=fatal msg="failed to start daemon"'),
      journal(9, 'exporter[9]', 'flag provided but not defined: -x'),
      journal(9, 'app[9]', '{"level":"fatal","ts":"2026-12-21T05:00:09Z","caller":"app/main.go:1","msg":"no config"}'),
      journal(9, 'systemd[1]', 'etcd-warden.service: Main process exited, code=exited, status=1/FAILURE'),
      journal(9, 'kernel', 'Out of memory: Killed process 9 (etcd-warden) total-vm:9kB'),
    ];
    expect((await read(...running(0, 2), ...others)).findings).toEqual([]);
  });

  it('lists different earlier exits with the last one', async () => {
    const { findings } = await read(...loop, journal(400, 'etcd[7]', 'flag provided but not defined: -enable-v2'));
    expect(findings).toMatchObject([
      { code: 'start-failed', evidence: [expect.stringMatching(/^earlier, etcd exited 6 times.*Out of memory/)] },
    ]);
  });
});

it('a TLS error names the member whose certificate is bad, instead of a partition', async () => {
  const probe = (seconds: number, error: string) => line(seconds, 'prober detected unhealthy status', { 'remote-peer-id': B, error });
  const campaigns = [0, 5].map((seconds) => line(seconds, `${A} is starting a new election at term 2`));
  const found = async (...lines: readonly string[]) =>
    (await read(...campaigns, ...lines)).findings.map(({ code, subject }) => [code, subject]);
  expect(await found(probe(6, 'x509: certificate signed by unknown authority'))).toEqual([['peer-tls-failed', B]]);
  expect(await found(probe(6, 'remote error: tls: expired certificate'))).toEqual([['peer-tls-failed', A]]);
  const other = [line(7, `${B} is starting a new election at term 2`), probe(8, 'remote error: tls: expired certificate').replace(B, A)];
  expect(await found(probe(6, 'x509: certificate has expired'), ...other)).toEqual([['peer-tls-failed', B]]);
  // Only a sample of these lines is parsed.
  const rejected = Array.from({ length: 200 }, () =>
    line(6, 'rejected connection on peer endpoint', { error: 'remote error: tls: bad certificate' }),
  );
  expect(await found(...Array.from({ length: 60 }, () => probe(6, 'EOF')), ...rejected)).toEqual([['peer-tls-failed', A]]);
});

it('keeps a bounded number of elections, and counts all', async () => {
  const extra = 500;
  const many = Array.from({ length: MAX_KEPT_ELECTIONS + extra }, (_, index) =>
    changes(index, index + 3, A, index % 2 === 0 ? A : B, index % 2 === 0 ? B : A),
  );
  const { elections } = await read(leads(0, 2, A, A), ...many);
  expect([elections.count, elections.kept.length, elections.kept[0]?.term]).toEqual([
    MAX_KEPT_ELECTIONS + extra,
    MAX_KEPT_ELECTIONS,
    extra + 3,
  ]);
  expect(elections.losses.map(({ times }) => times)).toEqual([(MAX_KEPT_ELECTIONS + extra) / 2, (MAX_KEPT_ELECTIONS + extra) / 2]);
});
