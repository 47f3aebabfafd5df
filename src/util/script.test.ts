import { spawnSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { withBlocks } from '../../test/support/command-forms.ts';
import { type Random, seeded } from '../../test/support/random.ts';
import { Block, type Command, lineOf, noteWith, screenLinesOf } from '../step.ts';
import { command } from './quote.ts';
import { and, described, enclosed, group, ifThen, loop, or, pipe, prefixed, runBy, sequence, thenReady, withInput } from './script.ts';

const LONG = `echo ${'x'.repeat(100)}`;

test('a short command stays one line, without a sentence', () => {
  expect(described('Say it.', runBy('sh -ec', [and('true', 'echo yes'), 'echo done']))).toBe("sh -ec 'true && echo yes; echo done'");
});

test("a long command that only adds `echo ready` finds a function of the operator's shell", () => {
  const pasted = screenLinesOf(thenReady(`own-function ${'x'.repeat(100)} > /dev/null`));
  const { stdout } = spawnSync('bash', ['-c', ['own-function() { true; }', ...pasted].join('\n')], { encoding: 'utf8' });
  expect(stdout).toBe('ready\n');
  expect(screenLinesOf(thenReady('ls /root', LONG))[0]).toBe("sh -c '");
});

test('a long command has one statement on a line, and is one line in JSON', () => {
  const script = described('Say it.', runBy('sh -ec', ['n=1', loop('for i in 1 2', [or('false', LONG), 'sleep 1'])]));
  expect(withBlocks(script).split('\n')).toEqual([
    "sh -ec '",
    '  n=1',
    '  for i in 1 2; do',
    '    false ||',
    `      ${LONG}`,
    '    sleep 1',
    '  done',
    "'",
  ]);
  const line = `sh -ec 'n=1; for i in 1 2; do false || ${LONG}; sleep 1; done'`;
  expect(JSON.stringify([script, noteWith('try this', script)])).toBe(JSON.stringify([line, `try this\n${line}`]));
});

test('a block that is not a single command is the script of a shell', () => {
  expect(withBlocks(sequence(['n=1', LONG])).split('\n')).toEqual(["sh -c '", '  n=1', `  ${LONG}`, "'"]);
  expect(withBlocks(pipe(LONG, 'cat')).split('\n')).toEqual([`${LONG} |`, '  cat']);
  expect(withBlocks(pipe(enclosed('(', 'true', ')'), LONG))).toMatch(/^sh -c '/);
});

test("a block with the operator's kubectl stays in the operator's shell", () => {
  expect(withBlocks(sequence([LONG, 'kubectl get pods'])).split('\n')).toEqual(['true && {', `  ${LONG}`, '  kubectl get pods', '}']);
  expect(withBlocks(sequence([LONG, 'kubectl --kubeconfig /root.conf get pods']))).toMatch(/^sh -c '/);
});

const USER_TEXTS = ["it's a $HOME", 'a; b && c | d', 'two\n  lines', '\ttab!x', '# "quoted" \\', '/var/lib/etcd'.repeat(5)];

function randomCommand(random: Random, depth: number): Command {
  const say = (): string => command('printf', '<%s>', USER_TEXTS[random.below(USER_TEXTS.length)]!);
  if (depth === 0) return [say(), say(), say(), 'false', '[ $? = 0 ]', 'exit 3'][random.below(6)]!;
  const part = (): Command => randomCommand(random, random.below(depth));
  const builders = [
    () => and(part(), part(), part()),
    () => or(part(), part()),
    () => pipe(group([part()]), 'cat'),
    () => group([part(), part()]),
    () => loop('for i in 1 2', [part(), part()]),
    () => ifThen(random.below(2) === 0 ? 'true' : 'false', [part()], random.below(2) === 0 ? [] : [part()]),
    () => enclosed('(', group([part()]), ')'),
    () => enclosed('printf %s "$(', group([part()]), ')"'),
    () => withInput(prefixed('env', runBy('sh -ec', [part(), part()])), '/dev/null'),
  ];
  return builders[random.below(builders.length)]!();
}

function runInBash(script: string): object {
  const { status, stdout, stderr } = spawnSync('bash', ['-c', script], { encoding: 'utf8' });
  return { status, stdout, stderr };
}

test('a block and its line print the same and exit with the same code, whichever of their parts fail', () => {
  const scripts = Array.from({ length: 40 }, (_, seed) => {
    const random = seeded(seed);
    return sequence([randomCommand(random, 4), randomCommand(random, 3)]);
  });
  expect(scripts.filter((script) => script instanceof Block).length).toBeGreaterThan(25);
  for (const script of scripts) {
    const onScreen = withBlocks(script).replaceAll(/^/gm, '     ');
    expect(runInBash(onScreen), onScreen).toEqual({ ...runInBash(lineOf(script)), stderr: '' });
  }
});
