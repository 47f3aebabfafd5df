import { expect, test } from 'vitest';
import { stepsText } from './steps.ts';
import { render } from './text.ts';

test('a step shows its host, reason, notes, commands and expected output, and never wraps a command', () => {
  const long = `etcdctl ${'--flag '.repeat(10)}`;
  const steps = [
    {
      title: 'start the etcd of m2',
      why: 'the cluster has no quorum',
      where: 'm2 (10.0.0.2)',
      commands: ['systemctl start etcd', long],
      answer: '"active"',
      notes: ['set this first\nETCD_NAME=m2'],
    },
    { title: 'look again', commands: ['etcd-warden status'] },
    { title: 'restart them', where: 'wherever they run', commands: [] },
  ];
  expect(render(stepsText(steps), 40)).toBe(`1. start the etcd of m2, on m2
   (10.0.0.2)
   the cluster has no quorum
   note: set this first

    ETCD_NAME=m2


    systemctl start etcd
    ${long}

   expected output: "active"

2. look again
     etcd-warden status
3. restart them, wherever they run`);
});

test('the same step on several hosts has one number', () => {
  const steps = ['m1', 'm2'].map((where) => ({ title: 'stop it', where, commands: [`stop ${where}`], answer: 'nothing' }));
  expect(render(stepsText([...steps, { title: 'start it', commands: [] }]), 80)).toBe(`1. stop it

   on m1

    stop m1

   on m2

    stop m2

   expected output: nothing

2. start it`);
});

test('members with the same problem share one step, and a member with other commands keeps its own', () => {
  const start = (name: string, unit = 'etcd') => ({
    title: `start member ${name}`,
    why: `${name} is down`,
    where: `${name} (h)`,
    commands: [`systemctl start ${unit}`],
  });
  expect(render(stepsText([start('m1'), start('m2'), start('m3', 'other')]), 80).match(/^\d.*|.*is down|systemctl.*/gm)).toEqual([
    '1. start members m1, m2, on m1 (h), m2 (h)',
    '   m1 is down; m2 is down',
    'systemctl start etcd',
    '2. start member m3, on m3 (h)',
    '   m3 is down',
    'systemctl start other',
  ]);
});

test('a block is printed once, and a later step refers to it', () => {
  const commands = ['one', 'two', 'three'];
  const steps = ['stop a', 'stop b'].map((title) => ({ title, commands }));
  const text = render(stepsText(steps), 80);
  expect(text.match(/three/g)).toHaveLength(1);
  expect(text).toContain('2. stop b\n   note: run the commands of step 1');
});
