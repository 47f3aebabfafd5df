import { expect, test } from 'vitest';
import type { ConfigProblem } from './problems.ts';
import { readYaml } from './yaml-file.ts';

test.each(['\n', '\r\n', '\r'])('lines may end with %j', (end) => {
  const problems: ConfigProblem[] = [];
  const lines = ['# two clusters', 'clusters:', '  east:', '    endpoints: [a:2379]', '  west:', '    endpoints: [b:2379]', ''];
  const { clusters } = readYaml(lines.join(end), 'config.yaml', problems);
  expect(problems).toEqual([]);
  expect([...clusters.keys()]).toEqual(['east', 'west']);
});
