import fc from 'fast-check';
import { expect, test } from 'vitest';
import { commands, escapeText, html, prose } from './html.ts';

test.each([
  ['markup', `<b a="1" b='2'>&amp;`, '&lt;b a=&quot;1&quot; b=&#39;2&#39;&gt;&amp;amp;'],
  ['control characters', 'a\u0000\u001b[31m\u0085', 'a\\x00\\x1b[31m\\x85'],
  ['bidirectional control characters', 'gpj.\u202eexe\u200f\u2066', 'gpj.\\u202eexe\\u200f\\u2066'],
  ['lone surrogates', 'x\ud83d', 'x\\ud83d'],
])('escapes %s as visible text', (_, text, escaped) => {
  expect(escapeText(text)).toBe(escaped);
});

test('other languages and emoji are unchanged', () => {
  for (const text of ['Straße', 'می‌خواهم', '東京', '👩‍💻']) expect(escapeText(text)).toBe(text);
});

test('no text can break out of its position in the markup', () => {
  // eslint-disable-next-line no-control-regex
  const dangerous = /[<>"'\u0000-\u001f]|&(?!(?:amp|lt|gt|quot|#39);)/;
  const units = fc.array(fc.oneof(fc.nat(0xff), fc.nat(0xffff)), { maxLength: 20 });
  fc.assert(fc.property(units, (codes) => !dangerous.test(escapeText(String.fromCharCode(...codes)))));
});

test('values are escaped unless they are already markup', () => {
  expect(html`<p title="${'"'}">${['<', html`<br />`, undefined, false, 3]}</p>`.markup).toBe('<p title="&quot;">&lt;<br />3</p>');
});

test('backticks mark commands in sentences, if they come in pairs', () => {
  expect(prose('run `a < b` now').markup).toBe('run <code>a &lt; b</code> now');
  expect(prose('a ` b').markup).toBe('a ` b');
});

test('commands keep their lines and spaces', () => {
  const { markup } = commands(['etcdctl  put a --lease <id>', 'cat <<END\nx\nEND']);
  expect(markup.replaceAll(/<[^>]*>/g, '')).toBe('etcdctl  put a --lease &lt;id&gt;\ncat &lt;&lt;END\nx\nEND');
});
