import { describe, expect, test } from 'vitest';
import { etcdArgsInScript } from './script.ts';
import { unknownIn } from './unknown-values.ts';

const etcdArgs = (script: string, variables: Readonly<Record<string, string>> = {}): readonly string[] | undefined =>
  etcdArgsInScript(script, new Map([['HOSTNAME', 'kv-2'], ...Object.entries(variables)]));

describe('the etcd arguments in a script', () => {
  test.each([
    ['exec etcd --name $(hostname)', ['--name', 'kv-2']],
    ['exec /usr/local/bin/etcd --name=${HOSTNAME}', ['--name=kv-2']],
    [
      'set -ex\nNAME="$HOSTNAME"\nexec etcd \\\n  --name "$NAME" \\\n  --data-dir /data/`hostname`',
      ['--name', 'kv-2', '--data-dir', '/data/kv-2'],
    ],
    ['ID=${HOSTNAME##*-}; etcd --name "m$ID" --x ${HOSTNAME%-*}', ['--name', 'm2', '--x', 'kv']],
    ['export A=1 B=two; etcd --a=$A --b="$B"', ['--a=1', '--b=two']],
    ["etcd --a='$HOSTNAME' --b=\\$x # etcd --c", ['--a=$HOSTNAME', '--b=$x']],
    ['FLAGS="--a 1 --b 2"; etcd $FLAGS', ['--a', '1', '--b', '2']],
    ['etcd --state ${STATE:-new} --x=${HOSTNAME:+yes}', ['--state', 'new', '--x=yes']],
    ['mkdir -p /data/etcd; echo etcd --no; etcd --yes', ['--yes']],
    ['if [ -d /data ]; then exec etcd --name a; fi', ['--name', 'a']],
    ['exec etcd', []],
  ])('%s', (script, expected) => {
    expect(etcdArgs(script)).toEqual(expected);
  });

  test('values computed by commands, loops and conditions are unknown, with a reason', () => {
    const reason = (script: string): string | undefined => unknownIn(etcdArgs(script)?.join(' ') ?? '');
    expect(reason('IP=$(hostname -i)\netcd --a=$IP')).toBe('the output of `hostname -i`');
    expect(reason('for i in $(seq 0 2); do PEERS="$PEERS,$i"; done\netcd --initial-cluster $PEERS')).toContain('the variable PEERS');
    expect(reason('S=new; if [ -e /data/member ]; then S=existing; fi; etcd --state=$S')).toContain('the variable S');
    expect(reason('etcd --a=$FROM_A_SECRET')).toBe('the variable FROM_A_SECRET');
  });

  test('a script that does not start etcd has no arguments', () => {
    expect(etcdArgs('exec sleep infinity')).toBeUndefined();
  });
});
