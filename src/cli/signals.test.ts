import { describe, expect, test } from 'vitest';
import { stopOnSignals } from './run.ts';

function watched() {
  const said: string[] = [];
  const exits: number[] = [];
  const stop = stopOnSignals(
    (name) => said.push(name),
    (code) => exits.push(code),
  );
  return { said, exits, ...stop };
}

// The tests use `emit` instead of `kill`, because a real signal would arrive at an unpredictable time.
describe('signals', () => {
  test.each(['SIGINT', 'SIGTERM'] as const)('the first %s is announced and starts a graceful shutdown', (name) => {
    const { said, exits, signal, remove } = watched();
    process.emit(name, name);
    remove();
    expect({ said, exits, aborted: signal.aborted }).toEqual({ said: [name], exits: [], aborted: true });
    expect(signal.reason).toMatchObject({ code: 'interrupted', exitCode: 130 });
  });

  test('the second signal exits immediately with code 130', () => {
    const { said, exits, remove } = watched();
    process.emit('SIGINT', 'SIGINT');
    process.emit('SIGTERM', 'SIGTERM');
    remove();
    expect({ said, exits }).toEqual({ said: ['SIGINT'], exits: [130] });
  });

  test('removes its handlers', () => {
    const before = process.listenerCount('SIGINT');
    watched().remove();
    expect(process.listenerCount('SIGINT')).toBe(before);
  });
});
