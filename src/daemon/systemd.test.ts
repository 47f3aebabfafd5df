import { chmodSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { fakeClock, recordingLogger } from '../../test/support/daemon-fakes.ts';
import { systemClock } from './clock.ts';
import { reportStatus, statusLine, systemdNotifier } from './systemd.ts';

describe('systemd notifications', () => {
  let directory = '';
  beforeEach(() => (directory = mkdtempSync(join(tmpdir(), 'notify-'))));
  afterEach(() => rmSync(directory, { recursive: true }));

  test('are arguments of systemd-notify, which gets only the socket in its environment', async () => {
    const command = join(directory, 'systemd-notify');
    writeFileSync(command, `#!/bin/sh\nprintf '%s\\n' "$@" "socket $NOTIFY_SOCKET" "secret $SECRET" > ${directory}/said\n`);
    chmodSync(command, 0o755);
    const { logger } = recordingLogger();
    const notifier = systemdNotifier({ NOTIFY_SOCKET: '/run/x', SECRET: 'hunter2', PATH: process.env['PATH'] }, logger, command);
    await notifier.send('READY=1', 'STATUS=two words; $(not run)');
    expect(readFileSync(join(directory, 'said'), 'utf8')).toBe('READY=1\nSTATUS=two words; $(not run)\nsocket /run/x\nsecret \n');
  });

  test('are not sent without a socket', async () => {
    const { logger, lines } = recordingLogger();
    const notifier = systemdNotifier({}, logger, join(directory, 'missing'));
    await notifier.send('READY=1');
    expect({ active: notifier.active, watchdogMs: notifier.watchdogMs, lines }).toEqual({
      active: false,
      watchdogMs: undefined,
      lines: [],
    });
  });

  test('that fail are logged once', async () => {
    const { logger, lines } = recordingLogger();
    const notifier = systemdNotifier({ NOTIFY_SOCKET: '/run/x' }, logger, join(directory, 'missing'));
    await notifier.send('READY=1');
    await notifier.send('WATCHDOG=1');
    expect(lines.map(({ level }) => level)).toEqual(['warn']);
  });

  test('use the watchdog interval, unless it is for another process', () => {
    const { logger } = recordingLogger();
    const watchdog = (environment: NodeJS.ProcessEnv): number | undefined =>
      systemdNotifier({ NOTIFY_SOCKET: '/run/x', ...environment }, logger).watchdogMs;
    expect(watchdog({ WATCHDOG_USEC: '60000000' })).toBe(60_000);
    expect(watchdog({ WATCHDOG_USEC: '60000000', WATCHDOG_PID: String(process.pid) })).toBe(60_000);
    expect(watchdog({ WATCHDOG_USEC: '60000000', WATCHDOG_PID: '1' })).toBeUndefined();
    expect(watchdog({ WATCHDOG_USEC: 'soon' })).toBeUndefined();
    expect(watchdog({})).toBeUndefined();
  });

  test('keep the status on one line', () => {
    expect(statusLine('a\nREADY=1')).toBe('STATUS=a READY=1');
    expect(statusLine('x'.repeat(1000))).toHaveLength(207);
  });
});

test('each report repeats that the daemon is ready, because systemd may have lost the first one', async () => {
  const stop = new AbortController();
  const sent: string[][] = [];
  const notifier = {
    active: true,
    watchdogMs: 90_000,
    send: async (...assignments: readonly string[]) => void sent.push([...assignments]),
  };
  const clock = { ...systemClock, sleep: async () => stop.abort() };
  await reportStatus(notifier, clock, () => ({ isHealthy: true, text: 'fine', isTransient: false }), stop.signal);
  expect(sent).toEqual([['READY=1', 'WATCHDOG=1', 'STATUS=fine']]);
});

test('the watchdog and the status line survive twelve lost messages in a row', async () => {
  const stop = new AbortController();
  const clock = fakeClock(0);
  const sent: (readonly string[])[] = [];
  const notifier = { active: true, watchdogMs: 90_000, send: async (...assignments: readonly string[]) => void sent.push(assignments) };
  const reporting = reportStatus(notifier, clock, () => ({ isHealthy: true, text: 'fine', isTransient: false }), stop.signal);
  await clock.advance(notifier.watchdogMs - 10_000);
  stop.abort();
  await reporting;
  expect(sent.slice(1 + 12)).toContainEqual(['READY=1', 'WATCHDOG=1', 'STATUS=fine']);
});
