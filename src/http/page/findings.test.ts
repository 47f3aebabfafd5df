import { expect, test } from 'vitest';
import { stepList } from './findings.ts';

test('the page shows every part of a step, and escapes it', () => {
  const { markup } = stepList([
    { title: 'start `etcd`', why: 'it is <down>', where: 'm2', commands: ['start it'], answer: '"active"', notes: ['set this\nA=<1>'] },
    { title: 'restart them', where: 'wherever they run', commands: [] },
  ])!;
  const text = markup
    .replaceAll(/<[^>]+>/g, ' ')
    .replaceAll(/\s+/g, ' ')
    .trim();
  expect(text).toBe(
    'Start etcd on m2 It is &lt;down&gt; Set this A=&lt;1&gt; start it Expected output: &quot;active&quot; Restart them wherever they run',
  );
  expect(stepList([])).toBeUndefined();
});

test('a reason that starts with the member name is not capitalized', () => {
  const { markup } = stepList([{ title: 'start it', why: 'm2 does not respond', where: 'm2 (10.0.0.2)', commands: [] }])!;
  expect(markup).toContain('>m2 does not respond<');
});
