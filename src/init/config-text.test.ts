import { expect, test } from 'vitest';
import { agreeOnCluster, clusterNamesIn, optionsIn, withCluster } from './config-text.ts';

const SECTION = 'billing:\n  endpoints: [b:1]\n';

test.each([
  ['before the comment of the next key', 'clusters:\n  main:   {endpoints: "a:1"}  # ours', '\n\n# Stores\nstores: {}\n', '  '],
  ['after the comments of the last cluster', 'clusters:\n  main:\n    user: 007\n\n#   x: 1\n    # drill: {}', '\nstores: {}\n', '  '],
  ['with the indentation of the file', 'stores: {}\nclusters:\n    main:\n        endpoints:\n        - a:1', '\n', '    '],
  ['in a file without a final line break', 'clusters:\n  main: &m {}\n  other: *m', '', '  '],
  ['before the end of the document', '---\nclusters:\n  main: {}', '\n...\n', '  '],
])('a new cluster changes no other byte: %s', (_, before, after, indent) => {
  const added = `\n${indent}billing:\n${indent}  endpoints: [b:1]`;
  expect(withCluster(before + after, SECTION)).toBe(before + added + after);
  const onWindows = (text: string): string => text.replaceAll('\n', '\r\n');
  expect(withCluster(onWindows(before + after), SECTION)).toBe(onWindows(before + added + after));
});

test.each([
  '# ours\nclusters: { main: { user: 007 } }\nstores: {}\n',
  '# ours\n{\n  "clusters": {\n    "main": { "user": 007 }\n  },\n  "stores": {}\n}\n',
  '# ours\nclusters:\n  main: { user: 007 }\n  billing: { user: old }\nstores: {}\n',
])('another layout keeps its comments and values: %j', (text) => {
  const result = withCluster(text, SECTION);
  expect(optionsIn(result)).toEqual({ clusters: { main: { user: '007' }, billing: { endpoints: ['b:1'] } }, stores: {} });
  expect(result).toMatch(/^# ours\n/);
});

test.each(['watch: true\n', 'watch: true\nclusters:\n'])('a file that only watches gets its first cluster: %j', (text) => {
  expect(optionsIn(withCluster(text, SECTION))).toEqual({ watch: true, clusters: { billing: { endpoints: ['b:1'] } } });
});

test('the order of the clusters is that of the file', () => {
  expect(clusterNamesIn('clusters: {main: {}, 2: {}}')).toEqual(['main', '2']);
});

test('files agree on a cluster despite comments and other clusters, but not despite other stores', () => {
  const text = 'clusters: {main: {user: a}}\nstores: {local: {path: /a}}';
  expect(agreeOnCluster(text, `# ours\n${withCluster(text, SECTION)}`, 'main')).toBe(true);
  expect(agreeOnCluster(text, text.replace('user: a', 'user: b'), 'main')).toBe(false);
  expect(agreeOnCluster(text, text.replace('/a', '/b'), 'main')).toBe(false);
});
