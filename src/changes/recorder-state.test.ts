import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { readRecordingState, writeRecordingState } from './recorder-state.ts';

test('the state file keeps the field names of earlier releases', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'recorder-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const ended = { clusterId: 'a', lineage: 'old', recorded: '9', records: [] };
  const stored = { schema: 1, clusterId: 'a', lineage: 'new', recorded: '5', term: '2', index: '7', ended };
  writeFileSync(join(directory, 'state.json'), JSON.stringify(stored));

  const state = await readRecordingState(directory);
  expect(state).toMatchObject({ generationId: 'new', recorded: 5n, ended: { generationId: 'old', recorded: 9n } });
  await writeRecordingState(directory, state!);
  expect(JSON.parse(readFileSync(join(directory, 'state.json'), 'utf8'))).toEqual(stored);
});
