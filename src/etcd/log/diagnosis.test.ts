import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { lastRunOf } from './diagnosis.ts';

function logOf(version: string, section: string): string[] {
  const text = readFileSync(join(import.meta.dirname, `../../../test/fixtures/etcd-logs/failures-${version}.txt`), 'utf8');
  return text.split(`### ${section}\n`)[1]!.split('### ')[0]!.trimEnd().split('\n');
}

const zap = (level: string, msg: string, fields: object = {}): string =>
  JSON.stringify({ level, ts: '2026-12-21T05:00:00Z', caller: 'etcdserver/server.go:1', msg, ...fields });
const START = zap('info', 'starting an etcd server', { 'etcd-version': '3.6.16', name: 'm1' });
const SERVING = zap('info', 'ready to serve client requests');
const EXITED = ['etcd.service: Main process exited, code=exited, status=1/FAILURE', "etcd.service: Failed with result 'exit-code'."];
const exitOf = (...lines: readonly string[]) => lastRunOf(lines).exit;

describe.each(['3.4', '3.5', '3.6', '3.7'])('the log of etcd %s', (version) => {
  it.each([
    ['conflict', 'setting-conflict', 'ETCD_NAME'],
    ['unknown-flag', 'setting-unknown', '-no-such'],
    ['bad-value', 'setting-invalid', '-snapshot-count'],
    ['bad-env', 'setting-invalid', 'ETCD_SNAPSHOT_COUNT'],
    ['initial', 'setting-invalid', "couldn't find local name"],
    ['no-address', 'address-missing', '10.9.9.9:2380'],
    ['in-use', 'address-in-use', '127.0.0.1:2380'],
    ['no-cert', 'file-missing', '/mnt/no.crt'],
    ['denied', 'permission-denied', '/var/lib/etcd/member'],
    ['locked', 'data-locked', '/var/lib/etcd/member/snap/db'],
    ...(version === '3.7' ? [] : [['downgrade', 'binary-too-old', version === '3.4' ? '3.5' : '3.7']]),
  ])('of the start "%s" shows the cause %s', (section, cause, reason) => {
    const log = logOf(version, section);
    const expected = { code: 'start-failed', cause, text: expect.stringContaining(reason), followedBy: 'nothing' };
    expect(exitOf(...log)).toMatchObject({ ...expected, times: 1 });
    expect(exitOf(...log, ...EXITED, ...log, ...EXITED)).toMatchObject({
      ...expected,
      times: 2,
      verdict: expect.stringContaining('status=1'),
    });
    expect(exitOf(...log, ...EXITED, START)?.followedBy).toBe('start');
    expect(exitOf(...log, ...EXITED, START, SERVING)?.followedBy).toBe('success');
  });

  it('shows a read-only disk', () => {
    expect(exitOf(...logOf(version, 'readonly'))).toMatchObject({ code: 'disk-errors', text: expect.stringContaining('read-only') });
  });

  it.each([
    ['expired-m1', 'expired', 'peer'],
    ['name-m1', 'wrong-name', 'peer'],
    ['ca-m1', 'unknown-ca', 'peer'],
    ['plain-m1', 'plain-http', 'peer'],
    ['expired-m2', version === '3.4' ? 'rejected' : 'expired', 'own'],
    ['name-m2', 'rejected', 'own'],
  ])('of "tls-%s" shows the TLS problem %s', (section, problem, certificate) => {
    const log = logOf(version, `tls-${section}`);
    const { peerTls } = lastRunOf(log);
    expect(peerTls).toMatchObject([{ problem, certificate }]);
    expect(lastRunOf([...log, zap('info', 'peer became active', { 'peer-id': peerTls[0]?.peer })]).peerTls).toEqual([]);
  });

  it('does not blame TLS for a closed connection alone, or for a failed handshake alone', () => {
    expect(lastRunOf(logOf(version, 'tls-plain-m2')).peerTls).toEqual([]);
    expect(lastRunOf(logOf(version, 'tls-expired-m2').filter((line) => line.includes('rejected connection'))).peerTls).toEqual([]);
  });
});

describe('an exit', () => {
  it('with an unknown reason is quoted, and is a crash if etcd had started', () => {
    const fatal = zap('fatal', 'failed to do something new', { error: 'a: b: the reason' });
    expect(exitOf(START, fatal)).toMatchObject({ code: 'start-failed', text: 'failed to do something new: a: b: the reason' });
    expect(exitOf(START, SERVING, fatal)?.code).toBe('crashed');
    expect(exitOf(START, SERVING, 'fatal error: concurrent map writes')).toMatchObject({ text: 'fatal error: concurrent map writes' });
    expect(exitOf(zap('panic', 'aaaaaaaaaaaaaaa1 unexpected state'))?.code).toBe('crashed');
  });

  it('keeps the end of a long reason, and no control characters', () => {
    const text = exitOf(zap('fatal', 'discovery failed', { error: `${'wrapped: '.repeat(200)}\u001b[2Jthe reason` }))?.text;
    expect(text).toMatch(/^wrapped: .{300,400} \[2Jthe reason$/);
  });

  it('is the latest one, even if an earlier one is better known', () => {
    const full = zap('fatal', 'failed to save', { error: 'write /wal: no space left on device' });
    expect(exitOf(START, full, START, zap('fatal', 'something new'))?.text).toBe('something new');
  });

  it('does not quote fields that can hold secrets', () => {
    expect(exitOf(zap('panic', 'failed', { 'discovery-token': 's3cret', path: '/db' }))?.text).toBe('failed: path=/db');
  });

  it('is over once a new process waits for its peers', () => {
    const campaign = zap('info', 'aaaaaaaaaaaaaaa1 is starting a new election at term 2');
    expect(exitOf(...logOf('3.6', 'in-use'), START, campaign)?.followedBy).toBe('success');
  });

  it('is not a slow load of the database, an error that etcd survives, or a clean stop', () => {
    expect(exitOf(...logOf('3.6', 'locked'), zap('info', 'newRaft aaaaaaaaaaaaaaa1 [peers: []]'))).toBeUndefined();
    expect(exitOf(zap('error', 'failed to update storage version', { error: 'tls: bad certificate' }))).toBeUndefined();
    expect(
      exitOf('etcd.service: Main process exited, code=exited, status=143/n/a', 'etcd.service: Deactivated successfully.'),
    ).toBeUndefined();
  });

  it('is not what a client wrote into a key', () => {
    const keys = ['no space left on device', '2026-12-21T05:00:00Z fatal etcdmain/etcd.go:1 boom', 'raft2026/12/21 05:00:00 boom'];
    for (const key of [...keys, 'permanently removed from the cluster']) {
      const request = `read-only range request "key:\\"${key}\\" " with result "range_response_count:0" took too long (2s) to execute`;
      expect(exitOf(request, `2026-12-21 05:00:00.000000 W | etcdserver: ${request}`)).toBeUndefined();
      expect(exitOf(zap('warn', 'failed to apply request', { request: key, error: key }))).toBeUndefined();
    }
    const detail = JSON.stringify({ detail: `{range_begin:${zap('fatal', 'boom')}}` });
    expect(exitOf(`2026-12-21T05:00:00.000Z\tinfo\ttraceutil/trace.go:172\ttrace[1] range\t${detail}`)).toBeUndefined();
  });
});

describe('systemd and the kernel', () => {
  const killed = 'etcd.service: Main process exited, code=killed, status=9/KILL';

  it.each([
    [['etcd.service: A process of this unit has been killed by the OOM killer.', killed, "etcd.service: Failed with result 'oom-kill'."]],
    [[killed, "etcd.service: Failed with result 'oom-kill'."]],
    [[killed, '[ 81.5] Memory cgroup out of memory: Killed process 812 (etcd) total-vm:11214320kB, anon-rss:520112kB, file-rss:0kB']],
    [['fatal error: runtime: out of memory', ...EXITED]],
  ])('show a lack of memory: %j', (lines) => {
    const run = [START, SERVING, ...lines];
    expect(exitOf(...run, ...run, ...run)).toMatchObject({ code: 'out-of-memory', times: 3, followedBy: 'nothing' });
  });

  it('show a kill, a unit that cannot run, and a start that times out', () => {
    expect(exitOf(START, SERVING, killed)).toMatchObject({ code: 'crashed', text: expect.stringContaining('9/KILL') });
    expect(exitOf('etcd.service: Failed at step EXEC spawning /bin/etcd: No such file or directory', ...EXITED)?.cause).toBe(
      'unit-invalid',
    );
    const timeout = ['etcd.service: start operation timed out. Terminating.', "etcd.service: Failed with result 'timeout'."];
    expect(exitOf(START, ...timeout)?.cause).toBe('start-timeout');
    expect(exitOf(...logOf('3.6', 'locked'), ...timeout)?.cause).toBe('data-locked');
  });

  it('add that systemd gave up', () => {
    const limit = ['etcd.service: Start request repeated too quickly.', EXITED[1]!];
    expect(exitOf(...logOf('3.6', 'in-use'), ...EXITED, ...limit)).toMatchObject({
      times: 1,
      verdict: 'Start request repeated too quickly.',
    });
  });

  it('make the last line the reason where lines have no level, as with etcd 3.4', () => {
    const reason = 'listen tcp 10.9.9.9:2380: bind: cannot assign requested address';
    expect(exitOf('etcd Version: 3.4.23', reason, ...EXITED)).toMatchObject({ cause: 'address-missing', text: reason });
    expect(exitOf('etcd Version: 3.4.23', 'something new', ...EXITED)).toMatchObject({ code: 'start-failed', text: 'something new' });
  });

  it("may come before etcd's last line", () => {
    expect(exitOf(START, EXITED[0]!, zap('fatal', 'something new'), EXITED[1]!)).toMatchObject({ text: 'something new', times: 1 });
  });
});

describe('k3s and RKE2', () => {
  const logrus = (level: string, message: string): string => `time="2026-12-21T05:00:00Z" level=${level} msg=${JSON.stringify(message)}`;
  const failed = (reason: string): string => logrus('info', `Failed to test data store connection: ${reason}`);

  it('report a server that is no member, and a join that failed', () => {
    const stranger = failed('this server is a not a member of the etcd cluster. Found [a=https://10.0.0.1:2380], expect: a=10.0.0.2');
    expect(exitOf(START, SERVING, stranger, stranger)).toMatchObject({ cause: 'not-a-member', text: expect.stringContaining('10.0.0.2') });
    expect(exitOf(logrus('fatal', 'etcd cluster join failed: "a" is a duplicate'))?.text).toBe(
      'etcd cluster join failed: "a" is a duplicate',
    );
  });

  it('wait for etcd, which is no problem once it responds', () => {
    const waiting = failed('context deadline exceeded');
    expect(exitOf(waiting)?.cause).toBe('not-ready');
    expect(exitOf(waiting, waiting, logrus('info', 'etcd data store connection OK'))).toBeUndefined();
  });
});
