import { describe, expect, test } from 'vitest';
import { stopOnSignals } from './run-command.ts';

function watchSignals() {
  const announced: string[] = [];
  const exits: number[] = [];
  const stop = stopOnSignals(
    (name) => announced.push(name),
    (code) => exits.push(code),
  );
  return { announced, exits, ...stop };
}

// The tests use `emit` instead of `kill`, because a real signal would arrive at an unpredictable time.
describe('signals', () => {
  test.each(['SIGINT', 'SIGTERM'] as const)('the first %s is announced and starts a graceful shutdown', (name) => {
    const { announced, exits, signal, remove } = watchSignals();
    process.emit(name, name);
    remove();
    expect({ announced, exits, aborted: signal.aborted }).toEqual({ announced: [name], exits: [], aborted: true });
    expect(signal.reason).toMatchObject({ code: 'interrupted', exitCode: 130 });
  });

  test('the second signal exits immediately with code 130', () => {
    const { announced, exits, remove } = watchSignals();
    process.emit('SIGINT', 'SIGINT');
    process.emit('SIGTERM', 'SIGTERM');
    remove();
    expect({ announced, exits }).toEqual({ announced: ['SIGINT'], exits: [130] });
  });

  test('removes its handlers', () => {
    const before = process.listenerCount('SIGINT');
    watchSignals().remove();
    expect(process.listenerCount('SIGINT')).toBe(before);
  });
});
