import { RuleTester } from 'oxlint/plugins-dev';
import { describe, test } from 'vitest';
import plugin from '../../tools/lint/plugin.ts';

RuleTester.describe = describe;
RuleTester.it = test;

new RuleTester().run('an array of unknown length is not spread into a call', plugin.rules['no-unbounded-spread'], {
  valid: ['const all = [...one, ...other];', 'names.push(...KNOWN_NAMES, ...(isLast ? [last] : []));', 'command("etcd", ...flags);'],
  invalid: [
    'marks.push(...(await search()));',
    'Math.max(0, ...cells.map(widthOf));',
    'String.fromCharCode(...[first, ...others]);',
    'names.push(...(isLast ? others : []));',
  ].map((code) => ({ code, errors: 1 })),
});
