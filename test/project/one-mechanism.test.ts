import { join } from 'node:path';
import { expect, test } from 'vitest';
import { readSources } from './import-graph.ts';

const files = readSources(join(import.meta.dirname, '../../src'));

/** A file that matches all `signs` has a copy of the helper. Each exception has its reason. */
const MECHANISMS = [
  {
    helper: 'util/timeouts.ts',
    signs: [/AbortSignal\.timeout\(|Promise\.race\(.*\b(?:sleep|delay|wait|timeout|timedOut)\b/],
    exceptions: {
      'http/page/script.ts': 'runs in the browser',
    },
  },
  {
    helper: 'util/waiting.ts',
    signs: [/\b(?:deadline|end)(?:Ms)? = (?:performance|Date)\.now\(\) \+/, /await (?:wait|sleep|delay|setTimeout)\(/],
    exceptions: {
      'etcd/client/transient-retry.ts': 'divides the timeout of one call among its attempts',
      'etcd/kv/live-data.ts': 'the time budget of a scan',
      'maintenance/steps/step-context.ts': 'a countdown, which checks nothing',
      'platform/service/control-plane-units.ts': 'several units share one grace period',
    },
  },
  { helper: 'util/backoff.ts', signs: [/(?:Ms|_MS) \* 2 \*\*|Math\.min\(2 \* [\w.]+Ms\b/], exceptions: {} },
  { helper: 'util/values.ts', signs: [/const middle = \(\w+ \+ \w+\) >>> 1|numeric: true/], exceptions: {} },
  { helper: 'util/errno.ts', signs: [/\(\w+ as NodeJS\.ErrnoException\)\.code [!=]== '/], exceptions: {} },
  { helper: 'util/run-binary.ts', signs: [/\bexec(?:File|Sync|FileSync)\b/], exceptions: {} },
  {
    helper: 'disk/state-file.ts',
    signs: [/replaceSmallFile\(/, /JSON\.(?:parse|stringify)\(/],
    exceptions: {
      'changes/recorder-state.ts': 'waits for a slow disk, because the file may be the only record of a rollback',
      'member/replace/record.ts': 'stores the same text in etcd',
      'disk/stuck-processes.ts': 'reads without an I/O slot, which a hung disk may hold',
    },
  },
];

test.each(MECHANISMS)('no file has its own copy of $helper', ({ helper, signs, exceptions }) => {
  const copies = files.filter(({ path, text }) => path !== helper && signs.every((sign) => sign.test(text)));
  expect(copies.map(({ path }) => path).sort()).toEqual(Object.keys(exceptions).sort());
});
