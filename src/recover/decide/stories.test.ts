import { describe, expect, test } from 'vitest';
import { Script } from '../../../test/support/recovery-model/script.ts';

const OWN_DATA = '--from-data-dir /data';

/** Recovers the cluster on n1, and lets these hosts join. */
function recoverOnN1(script: Script, joining: readonly string[]): string {
  script.recover('n1', OWN_DATA);
  for (const name of joining) script.recover(name, '--join n1');
  for (const name of ['n1', ...joining]) script.proceed(name);
  expect(script.writable()).toEqual([['n1', ...joining].join()]);
  return script.clusterOn('n1');
}

describe('after an undo that reached no store', () => {
  function undoSecondRecovery(script: Script): { readonly running: string; readonly undone: string } {
    const running = recoverOnN1(script, []);
    const undone = recoverOnN1(script, []);
    script.suffer('n1', 'toggles the store');
    script.recover('n1', '--undo');
    return { running, undone };
  }

  test('a host without data does not recover the undone cluster beside the one that runs again', () => {
    const script = new Script(2);
    script.suffer('n2', 'loses its disk');
    const { running } = undoSecondRecovery(script);
    expect(script.recover('n2')).toContain(`accept-cluster --cluster-id ${running}\` on n1`);
    script.finish();
    expect(script.writable()).toHaveLength(1);
  });

  test('declaring the undone cluster lost does not start a second one', () => {
    const script = new Script(2);
    script.suffer('n2', 'stops etcd');
    const { running, undone } = undoSecondRecovery(script);
    expect(script.recover('n2', `${OWN_DATA} --lost ${undone}`)).toContain(`cluster ${running} runs on n1 and may accept writes`);
    expect(script.writable()).toEqual(['n1']);
  });

  /** n2 is stopped, and has the data of a recovery that n1 has undone. */
  function leaveN2Behind(script = new Script(2)): Script {
    script.suffer('n1', 'toggles the store');
    recoverOnN1(script, ['n2']);
    script.suffer('n2', 'stops etcd');
    script.recover('n1', '--undo');
    return script;
  }

  test('a member that was left behind does not recover beside the old cluster', () => {
    const script = leaveN2Behind(new Script(1, 1));
    expect(script.recover('n2')).toContain('a different cluster has a quorum');
  });

  test('it is a limit if that member cannot reach the old cluster either', () => {
    const script = leaveN2Behind(new Script(1, 1));
    script.suffer('n2', 'changes sides');
    script.recover('n2');
    expect(script.writable()).toEqual(['n1', 'n2']);
    expect([...script.world.limits]).toEqual(['unconnected hosts']);
  });

  test('it is a limit if nothing shows a host the earlier recovery that runs again', () => {
    const script = new Script(2);
    script.suffer('n2', 'changes sides', 'toggles the store');
    undoSecondRecovery(script);
    script.recover('n2');
    expect([...script.world.limits]).toEqual(['unconnected hosts']);
  });

  test('a member that was left behind gives way to the claim of the next recovery', () => {
    const script = leaveN2Behind();
    script.recover('n1', OWN_DATA, ({ claim }) => claim !== undefined);
    expect(script.recover('n2', OWN_DATA)).toContain('the recovery on n1 has claimed');
  });

  test('the old cluster is not recovered beside the recovery of a member that was left behind', () => {
    const script = leaveN2Behind();
    script.suffer('n1', 'stops etcd');
    script.recover('n2', OWN_DATA);
    expect(script.recover('n1', OWN_DATA)).toContain('of another recovery runs on n2');
    expect(script.writable()).toEqual(['n2']);
  });
});

test('a host that has left since the backup does not count on its old vote', () => {
  const script = new Script(2);
  script.suffer('n2', 'loses its disk');
  recoverOnN1(script, ['n2']);
  script.world.store.backups.push({ ...script.world.host('n1').data! });
  script.recover('n2', '--undo');
  script.suffer('n2', 'changes sides');
  expect(script.recover('n2')).toContain('add --lost n1');
  expect(script.writable()).toEqual(['n1']);
});

test('the undo of a join that only waited names the writes of the host that it declares lost', () => {
  const script = new Script(3);
  script.suffer('n1', 'toggles the store');
  script.suffer('n3', 'loses power');
  script.recover('n1', OWN_DATA);
  script.recover('n2', '--join n1');
  script.suffer('n2', 'kills recover');
  script.proceed('n1');
  script.story.write();
  script.suffer('n1', 'is lost');
  expect(script.recover('n2', '--undo --lost n1')).toContain('unknown whether n1 has other writes');
  script.finish();
  expect(script.writable()).toEqual(['n2,n3']);
});

test('an undo does not count a listed host whose old member runs again', () => {
  const script = new Script(4);
  script.suffer('n4', 'is lost');
  recoverOnN1(script, ['n2', 'n3']);
  script.suffer('n2', 'changes sides');
  script.recover('n2', '--undo');
  script.suffer('n2', 'reconnects all');
  script.recover('n2', '--undo');
  expect(script.recover('n3', '--undo')).toContain('n3: undo-restore');
});

test('the advice frees a learner whose new cluster lost its quorum during the join', () => {
  const script = new Script(3);
  script.suffer('n3', 'stops etcd');
  const recovered = recoverOnN1(script, ['n2']);
  script.recover('n3', '--join n1', ({ data }) => data?.clusterId === recovered);
  script.suffer('n2', 'is lost');
  script.suffer('n1', 'reboots');
  script.suffer('n3', 'kills recover');
  expect(script.recover('n3', '--undo')).toContain(`add --lost ${recovered}`);
  script.finish();
  expect(script.writable()).toHaveLength(1);
});

test('the advice finishes an interrupted undo whose cluster has got a member with nothing to undo', () => {
  const script = new Script(2);
  script.suffer('n2', 'loses its disk');
  recoverOnN1(script, []);
  script.recover('n1', '--undo', ({ journal }) => journal?.state === 'undoing');
  script.suffer('n1', 'kills recover');
  script.recover('n2');
  expect(script.recover('n1', '--undo')).toContain('member remove');
  script.finish();
  expect(script.writable()).toHaveLength(1);
});

test('a resumed join names the writes of a learner that was started with --force-new-cluster', () => {
  const script = new Script(2);
  script.suffer('n2', 'stops etcd');
  const recovered = recoverOnN1(script, []);
  script.recover('n2', '--join n1', ({ data }) => data?.clusterId === recovered);
  script.suffer('n2', 'kills recover');
  script.world.isManual = true;
  Object.assign(script.world.host('n2').data!, { history: 1, members: [{ name: 'n2', learner: false }] });
  script.story.write();
  expect(script.recover('n2', '--join n1')).toContain('the writes that only /data has');
});

test('a recovery that was undone is no rival, even after the undo of its successor', () => {
  const script = new Script(2);
  recoverOnN1(script, ['n2']);
  script.suffer('n2', 'stops etcd');
  script.recover('n1', '--undo', ({ isHeld }) => isHeld);
  script.recover('n2');
  script.recover('n2', '--undo');
  script.proceed('n1');
  script.suffer('n2', 'stops etcd');
  recoverOnN1(script, []);
  expect(script.world.isCovered).toBe(true);
});

describe('a write that only a destroyed disk had', () => {
  function recoverWithoutIt(): Script {
    const script = new Script(1, 1);
    script.suffer('n2', 'changes sides');
    script.story.write();
    script.suffer('n1', 'loses its disk');
    expect(script.recover('n2', '--lost n1')).toContain('unknown whether n1 has other writes');
    return script;
  }

  test('counts as a limit if a screen has named its host', () => {
    const script = recoverWithoutIt();
    script.finish();
    expect([...script.world.limits]).toEqual(['destroyed writes']);
  });

  test('breaks the story otherwise', () => {
    const script = recoverWithoutIt();
    script.world.doubted.clear();
    expect(() => script.finish()).toThrow('is lost, and no screen said so');
  });
});
