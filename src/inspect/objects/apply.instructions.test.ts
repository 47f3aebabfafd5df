import { expect, test } from 'vitest';
import { Instructions } from './apply.ts';

test('a sentence is shown once, with the command for each object', () => {
  const instructions = new Instructions();
  for (const name of ['a', 'b']) instructions.add({ sentence: 'free it', command: `free ${name}` }, name);
  expect(instructions.summaries()).toEqual([{ message: 'a, b: free it:', commands: ['free a', 'free b'] }]);
});

test('many objects give a bounded text that points to the YAML', () => {
  const instructions = new Instructions();
  for (let index = 0; index < 5000; index++) instructions.add({ sentence: `step ${index % 25}`, command: 'run' }, `o${index}`);
  const summaries = instructions.summaries();
  expect(summaries).toHaveLength(21);
  expect(summaries[0]!.message).toBe('o0, o25, o50, o75, o100 and 195 more: step 0:');
  expect(summaries[0]!.commands).toHaveLength(100);
  expect(summaries.at(-1)!.message).toContain('comments in the YAML');
});
