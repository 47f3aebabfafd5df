import { describe, expect, test } from 'vitest';
import { acceptCluster, backUp, ManualOperator, startOn } from '../../../test/support/recovery-model/by-hand.ts';
import { OWN_DATA } from '../../../test/support/recovery-model/command.ts';
import { checkLosses } from '../../../test/support/recovery-model/screens.ts';
import { Script } from '../../../test/support/recovery-model/script.ts';
import { type Fault, parseCommand } from '../../../test/support/recovery-model/simulate.ts';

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
    expect(script.recover('n2')).toContain('cluster c0 runs on n1 and may accept writes');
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

  test('a member that was left behind and is cut off finds the next recovery through its database and the store', () => {
    const script = leaveN2Behind();
    script.suffer('n1', 'toggles the store');
    script.recover('n1', OWN_DATA, ({ journal }) => journal?.state === 'running' && journal.done.includes('start-etcd'));
    script.suffer('n2', 'changes sides');
    expect(script.recover('n2', OWN_DATA)).toContain('the recovery on n1 has claimed');
    expect(script.writable()).toEqual(['n1']);
  });

  test('a member that was left behind joins a later recovery of the old cluster, although no host remembers the undo', () => {
    const script = new Script(3);
    script.suffer('n3', 'stops etcd');
    leaveN2Behind(script);
    script.suffer('n1', 'is lost');
    script.recover('n3', `${OWN_DATA} --lost n1,n2`);
    script.revive('n2');
    expect(script.recover('n2')).toContain('--join n3');
    script.recover('n2', '--join n3');
    expect(script.writable()).toEqual(['n2,n3']);
  });

  test('a member that was left behind gives way to the claim of the next recovery', () => {
    const script = leaveN2Behind();
    script.recover('n1', OWN_DATA, ({ claim }) => claim !== undefined);
    expect(script.recover('n2', OWN_DATA)).toContain('the recovery on n1 has claimed');
  });

  test('a member that was left behind, and cannot join, is told to stop for the recovery that waits for it', () => {
    const script = leaveN2Behind(new Script(1, 1));
    Object.assign(script.world.host('n2'), { isStopped: false, hasServed: false });
    script.recover('n1', OWN_DATA);
    expect(script.recover('n2', '--join n1')).toContain('stop etcd on this host');
    script.story.followHint();
    script.proceed('n1');
    expect(script.world.host('n1').journal?.state).toBe('finished');
  });

  test('the old cluster is not recovered beside the recovery of a member that was left behind', () => {
    const script = leaveN2Behind();
    script.suffer('n1', 'stops etcd');
    script.recover('n2', OWN_DATA);
    expect(script.recover('n1', OWN_DATA)).toContain('of another recovery runs on n2');
    expect(script.writable()).toEqual(['n2']);
  });

  test('that recovery has to be declared lost if only the store shows it', () => {
    const script = leaveN2Behind();
    script.suffer('n1', 'stops etcd', 'toggles the store', 'changes sides');
    script.recover('n2', OWN_DATA);
    const lost = `--lost ${script.clusterOn('n2')}`;
    expect(script.recover('n1', OWN_DATA)).toContain(`add ${lost}`);
    script.recover('n1', `${OWN_DATA} ${lost}`);
    expect(script.writable()).toEqual(['n1']);
  });

  test('the same holds if two undone recoveries lie in between', () => {
    const script = new Script(1, 2);
    script.suffer('n2', 'toggles the store');
    script.suffer('n3', 'stops etcd');
    leaveN2Behind(script);
    script.suffer('n1', 'stops etcd', 'toggles the store', 'changes sides');

    script.recover('n2', OWN_DATA);
    script.recover('n3', '--join n2');
    script.suffer('n3', 'stops etcd');
    script.recover('n2', '--undo');
    script.suffer('n2', 'stops etcd', 'toggles the store');
    script.recover('n3', OWN_DATA);
    script.recover('n2', '--undo');

    const lost = `--lost ${script.clusterOn('n3')}`;
    expect(script.recover('n1', OWN_DATA)).toContain(`add ${lost}`);
    expect(script.writable()).toEqual(['n3']);
    script.recover('n1', `${OWN_DATA} ${lost}`);
    expect(script.writable()).toEqual(['n1']);
  });
});

test('no member of a recovery that works joins a parallel one', () => {
  const script = new Script(3);
  script.world.isCovered = false;
  script.suffer('n3', 'changes sides', 'toggles the store');
  recoverOnN1(script, ['n2']);
  script.recover('n3', '--lost n1,n2');
  for (const host of script.world.hosts) Object.assign(host, { isUp: true, isDead: false, side: 0 });
  script.story.check();
  for (const name of ['n1', 'n2']) expect(script.recover(name, '--join n3')).toContain('has no record that it supersedes');
  expect(script.writable()).toEqual(['n1,n2', 'n3']);

  // The same holds if that one responds only after the confirmation.
  script.suffer('n3', 'changes sides');
  script.recover('n1', '--join n3', ({ isHeld }) => isHeld);
  script.suffer('n3', 'reconnects all');
  script.proceed('n1');
  expect(script.clusterOn('n1')).toBe(script.clusterOn('n2'));
});

test('a stored claim stops a host that has missed the recovery before it, as the store has', () => {
  const script = new Script(2);
  script.suffer('n2', 'changes sides');
  script.suffer('n1', 'toggles the store');
  recoverOnN1(script, []);
  script.suffer('n1', 'toggles the store');
  script.recover('n1', OWN_DATA, ({ journal }) => journal?.state === 'running' && journal.done.includes('start-etcd'));
  expect(script.recover('n2')).toContain('the recovery on n1 has claimed');
});

test('a host that has left since the backup does not count on its old vote', () => {
  const script = new Script(2);
  script.suffer('n2', 'loses its disk');
  recoverOnN1(script, ['n2']);
  script.world.store.backups.push(script.copyData('n1'));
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
  script.recover('n2', '--undo --lost n4');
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

describe('a recovery that is interrupted before its check in place', () => {
  function interruptOnN2(): Script {
    const script = new Script(2);
    script.world.verifiesInPlace = true;
    script.suffer('n1', 'stops etcd');
    script.recover('n2', OWN_DATA, ({ journal }) => journal?.done.includes('start-etcd') === true);
    script.suffer('n2', 'kills recover', 'stops etcd');
    return script;
  }

  test('is not dropped for a join, because nothing could join its cluster then', () => {
    expect(interruptOnN2().recover('n2', '--join n1')).toContain('a different recovery on this host has not finished');
  });

  test('ends with the join of a recovery that has superseded it', () => {
    const script = interruptOnN2();
    script.recover('n1', `${OWN_DATA} --lost ${script.clusterOn('n2')}`);
    script.revive('n2');
    script.recover('n2', '--join n1');
    expect(script.writable()).toEqual(['n1,n2']);
  });
});

test('a host whose undo has only begun joins the recovery that has superseded its cluster since', () => {
  const script = new Script(2);
  recoverOnN1(script, ['n2']);
  script.suffer('n2', 'stops etcd');
  script.recover('n1', '--undo', ({ isHeld }) => isHeld);
  script.suffer('n1', 'kills recover');
  script.recover('n2');
  expect(script.recover('n1', '--undo')).toContain('--join n2');
  script.recover('n1', '--join n2');
  expect(script.writable()).toEqual(['n1,n2']);
  recoverOnN1(script, ['n2']);
  expect(script.world.store.records.filter(({ withdrawn }) => withdrawn)).toEqual([]);
});

test('an undo is not blamed for the quorum that the operator ends after its screen', () => {
  const script = new Script(3);
  script.suffer('n3', 'stops etcd');
  recoverOnN1(script, ['n2']);
  script.recover('n2', '--undo');
  const undone = recoverOnN1(script, []);
  script.recover('n1', '--undo');
  for (const name of ['n2', 'n3']) script.recover(name, '--join n1');
  expect(script.recover('n3', `--undo --lost ${undone}`)).toMatch(/n1 is turned off.*n3: undo-restore/s);
});

test('an undo finds the recovery that has reached the store since its confirmation', () => {
  const script = new Script(1, 1);
  script.suffer('n2', 'changes sides');
  recoverOnN1(script, []);
  script.recover('n1', '--undo', ({ journal }) => journal?.done.includes('undo-withdraw') === true);
  script.world.host('n2').data!.members = script.world.initial.map((seat) => ({ ...seat, learner: false }));
  script.recover('n2');
  script.proceed('n1');
  expect(script.writable()).toEqual(['n2']);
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

test.each(['n1', 'n4'])('a recovery on %s waits for the hosts that have joined since its confirmation', (name) => {
  const script = new Script(4);
  script.suffer('n4', 'loses its disk');
  script.suffer('n3', 'stops etcd');
  recoverOnN1(script, ['n2']);
  script.recover('n2', '--undo');
  script.recover(name, '--latest', () => true);
  for (const late of ['n2', 'n3']) script.recover(late, '--join n1');
  if (name !== 'n1') script.recover('n1', `--join ${name}`);
  script.proceed(name);
  expect(script.writable()).toEqual(['n2,n3']);
  for (const late of ['n2', 'n3']) script.recover(late, `--join ${name}`);
  script.proceed(name);
  expect(script.writable()).toEqual([name]);
});

describe('hosts that join after the confirmation, and are then cut off,', () => {
  function joinLate(recovering: string, fault: Fault = 'changes sides'): Script {
    const script = new Script(4);
    script.suffer('n4', 'loses its disk');
    script.suffer('n3', 'stops etcd');
    recoverOnN1(script, ['n2']);
    script.recover('n2', '--undo');
    script.recover(recovering, '--latest', () => true);
    for (const late of ['n2', 'n3']) script.recover(late, '--join n1');
    for (const late of ['n2', 'n3']) script.suffer(late, fault);
    return script;
  }

  test('are found in the old data, and have to be declared lost', () => {
    const script = joinLate('n1');
    script.proceed('n1');
    script.suffer('n1', 'kills recover');
    expect(script.recover('n1', '--latest')).toContain('add --lost n2,n3');
    expect(script.writable()).toEqual(['n2,n3']);
    script.recover('n1', '--latest --lost n2,n3');
    expect(script.writable()).toEqual(['n1']);
  });

  test('have to be declared lost even if their hosts refuse connections', () => {
    const script = joinLate('n1', 'stops etcd');
    script.proceed('n1');
    expect(script.world.trace.at(-1)).toContain('add --lost n2,n3');
    expect(script.writable()).toEqual([]);
  });

  test('are found through a member for which the recovery waits', () => {
    const script = joinLate('n4');
    script.proceed('n4');
    script.recover('n1', '--join n4');
    expect(script.recover('n4', '--latest')).toContain('add --lost n2,n3');
    expect(script.writable()).toEqual(['n2,n3']);
    script.recover('n4', '--latest --lost n2,n3');
    expect(script.writable()).toEqual(['n4']);
  });

  test('are a limit if that member has stopped before it is asked', () => {
    const script = joinLate('n4');
    script.recover('n1', '--join n4');
    script.proceed('n4');
    expect([...script.world.limits]).toEqual(['unseen members']);
  });
});

describe('the undo of a host that has joined through another one, which has left since,', () => {
  function joinThroughN2(script: Script): void {
    script.suffer('n3', 'stops etcd');
    recoverOnN1(script, ['n2']);
    script.recover('n3', '--join n2');
    script.recover('n2', '--undo');
  }

  test.each(['with', 'without'])('waits for the host of the recovery while that is cut off, %s a store', (store) => {
    const script = new Script(3);
    if (store === 'without') script.suffer('n3', 'toggles the store');
    joinThroughN2(script);
    script.recover('n3', '--undo', ({ isHeld }) => isHeld);
    script.suffer('n1', 'changes sides');
    script.proceed('n3');
    expect(script.recover('n3', '--undo')).toContain('--undo` on n1');
    script.recover('n1', '--undo');
    if (store === 'without') script.suffer('n1', 'reconnects all');
    script.recover('n3', '--undo');
    expect(script.writable()).toEqual([store === 'with' ? 'n2,n3' : 'n1,n2,n3']);
  });

  test('finds the new cluster without a store, on a host that the old data does not list', () => {
    const script = new Script(3);
    script.suffer('n3', 'toggles the store');
    joinThroughN2(script);
    script.world.host('n3').journal!.old!.members = script.world.initial.slice(1);
    expect(script.recover('n3', '--undo')).toContain('--undo` on n1');
    expect(script.writable()).toEqual(['n1']);
  });
});

test('a silent member of a cluster that the store has missed is not taken for one of the backed-up cluster', () => {
  const script = new Script(4);
  script.world.store.backups.push(script.copyData('n1'));
  script.suffer('n1', 'toggles the store');
  recoverOnN1(script, ['n2', 'n3', 'n4']);
  for (const name of ['n1', 'n2']) script.suffer(name, 'is lost');
  for (const name of ['n3', 'n4']) script.suffer(name, 'reboots');
  script.recover('n3', OWN_DATA);
  script.recover('n4', '--join n3');
  for (const name of ['n3', 'n4']) script.proceed(name);
  expect(script.writable()).toEqual(['n3,n4']);
});

test('a stopped member of a recovery that the store has missed is not sent to the backed-up cluster', () => {
  const script = new Script(3);
  script.world.store.backups.push(script.copyData('n1'));
  script.suffer('n1', 'toggles the store');
  script.suffer('n3', 'loses power');
  recoverOnN1(script, ['n2']);
  script.suffer('n1', 'is lost');
  for (const name of ['n2', 'n3']) script.suffer(name, 'reboots');
  script.recover('n2');
  expect(script.writable()).toEqual(['n2']);
});

test('--lost also covers a rival that only another lost rival leads to', () => {
  const script = new Script(3);
  script.suffer('n3', 'loses its disk');
  script.suffer('n2', 'stops etcd');
  script.recover('n1', `${OWN_DATA} --lost n2,n3`);
  const first = script.clusterOn('n1');
  script.suffer('n1', 'is lost');
  for (const host of script.world.hosts) host.onlyJoins = false;
  script.recover('n2', `${OWN_DATA} --lost ${first},n1,n3`);
  script.recover('n2', `--undo --lost ${first}`);
  script.suffer('n2', 'is lost');
  script.world.host('n3').onlyJoins = false;
  expect(script.recover('n3', `backup-1 --lost ${first},n2`)).toContain('add --lost c0');
  script.recover('n3', `backup-1 --lost ${first},n2,c0`);
  expect(script.writable()).toEqual(['n3']);
});

test('a lost rival of an undone recovery does not hide the cluster that the undo has started again', () => {
  const script = new Script(3);
  script.suffer('n3', 'loses its disk');
  const revived = recoverOnN1(script, ['n2']);
  script.suffer('n1', 'stops etcd');
  script.recover('n2', OWN_DATA, ({ journal }) => journal?.done.includes('record') === true);
  script.suffer('n2', 'is lost');
  const lost = `--lost ${script.clusterOn('n2')}`;
  script.recover('n1', lost);
  script.recover('n1', `--undo ${lost}`);
  script.suffer('n1', 'is lost');
  expect(script.recover('n3', `backup-1 ${lost},n1`)).toContain(`add --lost ${revived}`);
  script.recover('n3', `backup-1 ${lost},n1,${revived}`);
  expect(script.writable()).toEqual(['n3']);
});

test('a host without data does not recover a lost cluster beside its predecessor, whose hosts have never joined it', () => {
  const script = new Script(5);
  const waiting = ['n2', 'n3', 'n4'];
  script.suffer('n5', 'loses its disk');
  script.recover('n1', OWN_DATA);
  for (const name of waiting) script.recover(name, '--join n1');
  for (const name of waiting) script.suffer(name, 'kills recover');
  script.proceed('n1');
  script.suffer('n1', 'is lost');
  for (const name of waiting) script.recover(name, `--undo --lost n1,${script.clusterOn('n1')}`);
  expect(script.recover('n5', '--lost n1')).toContain('accept-cluster --cluster-id c0');
  expect(script.writable()).toEqual(['n2,n3,n4']);
});

test('the only voter of an earlier cluster is a rival, however many learners it had', () => {
  const script = new Script(1, 2);
  for (const name of ['n1', 'n3']) script.suffer(name, 'stops etcd');
  script.recover('n2', '--lost n1');
  script.suffer('n2', 'stops etcd');
  script.world.host('n1').isStopped = false;
  expect(script.recover('n2', OWN_DATA)).toContain('cluster c0 runs on n1');
});

describe('an undo that returns to a recovered cluster which the store has missed', () => {
  function undoBesideRival({ wasStopped }: { readonly wasStopped: boolean }): Script {
    const script = new Script(2);
    script.suffer('n2', 'stops etcd');
    script.suffer('n1', 'toggles the store');
    recoverOnN1(script, []);
    if (wasStopped) script.suffer('n1', 'stops etcd');
    recoverOnN1(script, []);
    script.recover('n1', '--undo', ({ isHeld }) => isHeld);
    script.suffer('n1', 'kills recover', 'toggles the store');
    script.recover('n2', OWN_DATA);
    script.recover('n1', '--undo');
    return script;
  }

  test('finds its rival through the records in the journal', () => {
    expect(undoBesideRival({ wasStopped: false }).writable()).toEqual(['n2']);
  });

  test('finds its rival through the records in the database, if no member has shown them', () => {
    expect(undoBesideRival({ wasStopped: true }).writable()).toEqual(['n2']);
  });
});

test.each([
  ['a removal', 4],
  ['an addition', 2],
])('the undo of a member that has missed %s counts the votes of the recorded list', (_, listed) => {
  const script = new Script(4);
  const { world } = script;
  world.commit(world.hosts, { members: world.initial.slice(0, 3) });
  script.suffer('n4', 'loses its disk');
  recoverOnN1(script, ['n2', 'n3']);
  script.recover('n4');
  world.host('n2').journal!.old!.members = world.initial.slice(0, listed);
  world.host('n2').journal!.old!.index--;
  script.recover('n3', '--undo');
  expect(script.recover('n2', '--undo')).toContain('stays stopped');
  expect(script.writable()).toEqual(['n1,n4']);
});

test('an undo starts no second old member, because the old cluster may have shrunk after the confirmation', () => {
  const script = new Script(4);
  recoverOnN1(script, ['n2', 'n3', 'n4']);
  script.recover('n1', OWN_DATA, () => true);
  script.recover('n3', '--join n1', ({ isHeld }) => isHeld);
  script.recover('n2', '--undo');
  for (const name of ['n2', 'n4']) script.recover(name, '--join n1', ({ isHeld }) => isHeld);
  for (const name of ['n1', 'n2', 'n3', 'n4']) script.proceed(name);
  script.recover('n4', '--undo');
  expect(script.recover('n3', '--undo')).toContain('stays stopped');
  expect(script.writable()).toEqual(['n1,n2']);
});

test('a member of an undone recovery joins a later one that has not heard of it', () => {
  const script = new Script(3);
  script.suffer('n3', 'stops etcd', 'toggles the store');
  recoverOnN1(script, ['n2']);
  script.suffer('n2', 'stops etcd');
  script.recover('n1', '--undo');
  script.recover('n3', OWN_DATA);
  script.recover('n1', '--join n3');
  script.proceed('n3');
  expect(script.recover('n2')).toContain('--join n3');
  script.recover('n2', '--join n3');
  expect(script.writable()).toEqual(['n2,n3']);
});

test('the backups of emptied members do not outvote the only original data after an undone recovery', () => {
  const script = new Script(3);
  const backUp = (): number => script.world.store.backups.push(script.copyData('n1'));
  backUp();
  script.suffer('n3', 'sees the others emptied');
  backUp();
  recoverOnN1(script, ['n2']);
  for (const name of ['n2', 'n1', 'n2']) script.recover(name, '--undo');
  backUp();
  expect(script.recover('n3')).toContain('n1 has a different history than /data');
});

test('a cluster is no rival once a recovery has superseded it, even if an operator has started the new member', () => {
  const script = new Script(1);
  recoverOnN1(script, []);
  script.recover('n1', OWN_DATA, ({ journal }) => journal?.state === 'running' && journal.done.includes('check'));
  script.world.host('n1').isHeld = false;
  script.proceed('n1');
  recoverOnN1(script, []);
  expect(script.world.isCovered).toBe(true);
});

test('emptied learners form no cluster with writes of its own', () => {
  const script = new Script(1, 2);
  script.suffer('n1', 'sees the others emptied');
  expect(script.world.host('n2').data?.writes).toEqual(script.world.acknowledged);
});

test.each(['--undo', '--join n2'])('%s names the backup of a new member that an operator has started', (args) => {
  const script = new Script(2);
  const host = script.world.host('n1');
  script.suffer('n2', 'stops etcd');
  script.recover('n1', OWN_DATA, ({ journal }) => journal?.done.includes('check') === true);
  script.suffer('n1', 'kills recover');
  host.isHeld = false;
  script.story.write();
  backUp(script.world, host.data!);
  expect(script.recover('n1', args)).toContain('in backup backup-0');
});

test('an acceptance before the first backup does not hide the writes of another cluster with the same ID', () => {
  const script = new Script(2);
  const { world } = script;
  world.isManual = world.isTampered = true;
  for (const { name, data } of world.hosts) Object.assign(data!, { history: world.next(), members: [{ name, learner: false }] });
  acceptCluster(world, world.host('n2'));
  script.story.write();
  for (const { data } of world.hosts) backUp(world, data!);
  script.suffer('n1', 'is lost');
  script.finish();
  expect(world.trace.at(-1)).toContain('the writes that only backup backup-0 has');
});

test('an acceptance before the first backup does not hide what the old cluster backs up afterwards', () => {
  const script = new Script(2);
  const { world } = script;
  world.isManual = world.isTampered = true;
  for (const { name, data } of world.hosts) Object.assign(data!, { history: world.next(), members: [{ name, learner: false }] });
  backUp(world, world.host('n1').data!);
  acceptCluster(world, world.host('n2'));
  script.story.write();
  for (const { data } of world.hosts) backUp(world, data!);
  script.suffer('n1', 'is lost');
  script.finish();
  expect(world.trace.at(-1)).toContain('the writes that only backup backup-1 has');
});

test('it is a false declaration if a recovery is declared lost between its last look at the store and its start', () => {
  const script = new Script(2);
  const { world, story } = script;
  const [first, second] = [world.host('n1'), world.host('n2')];
  script.suffer('n2', 'changes sides');
  story.type({ host: first, command: parseCommand('--lost n2') }, false);
  script.proceed('n1', ({ claim }) => claim !== undefined);
  story.advance(first);
  story.type({ host: second, command: parseCommand(`--lost n1,${first.claim!.successor}`) }, false);
  script.proceed('n2');
  script.proceed('n1');
  expect([script.writable(), [...world.limits]]).toEqual([['n1', 'n2'], ['false declaration']]);
});

test('the host that runs the command stays on if only its journal names the lost cluster', () => {
  const script = new Script(1);
  const original = script.copyData('n1');
  script.recover('n1', OWN_DATA);
  const replaced = script.clusterOn('n1');
  script.overwriteData('n1', original);
  script.recover('n1', `${OWN_DATA} --lost ${replaced}`);
  expect(script.writable()).toEqual(['n1']);
});

test('a screen names the lost writes if a cluster is rolled back between its acceptance and its first backup', () => {
  const script = new Script(1);
  const { world } = script;
  const host = world.host('n1');
  world.isManual = world.isTampered = true;
  const early = { ...host.data! };
  script.story.write();
  backUp(world, host.data!);
  host.data = { ...host.data!, history: world.next() };
  acceptCluster(world, host);
  host.data = { ...early, history: world.next() };
  backUp(world, host.data);
  script.finish();
  expect([...world.limits]).toEqual([]);
});

test('the undo of an unconnected recovery does not bring back a cluster that another recovery has superseded', () => {
  const script = new Script(2, 1);
  script.suffer('n3', 'loses its disk');
  script.suffer('n2', 'loses its disk');
  script.recover('n1');
  script.recover('n2', '--join n1');
  script.suffer('n2', 'changes sides', 'toggles the store');
  script.recover('n1', '--latest');
  script.recover('n3', '--join n1');
  script.recover('n2', '--lost n1');
  script.suffer('n2', 'toggles the store');
  script.recover('n2', '--undo');
  script.recover('n3', '--lost n1');
  expect(script.writable()).toEqual(['n3']);
});

test('a host that has undone its recovery and joined an unconnected one may recover that, although the store lacks its record', () => {
  const script = new Script(2);
  script.suffer('n2', 'toggles the store', 'loses its disk');
  script.recover('n1');
  script.recover('n2', '--join n1');
  script.suffer('n2', 'changes sides');
  script.recover('n2');
  script.recover('n1');
  script.suffer('n1', 'reconnects all');
  script.recover('n1', '--undo');
  script.recover('n1', '--join n2');
  script.suffer('n2', 'stops etcd');
  script.recover('n1');
  expect(script.writable()).toEqual(['n1']);
});

test('it is a limit if a host that reaches nothing undoes its recovery, while a joined host recovers that cluster', () => {
  const script = new Script(2);
  script.suffer('n2', 'stops etcd');
  script.recover('n1');
  script.recover('n1', '--latest');
  script.recover('n2', '--join n1');
  script.suffer('n1', 'toggles the store', 'changes sides');
  script.recover('n1', '--undo');
  script.recover('n2', OWN_DATA);
  expect([script.writable(), ...script.world.limits]).toEqual([['n1', 'n2'], 'unconnected hosts']);
});

test('a recovery from a backup claims the earlier clusters that only this backup names', () => {
  const script = new Script(2, 1);
  const { world } = script;
  script.suffer('n1', 'changes sides', 'stops etcd');
  script.suffer('n3', 'loses its disk');
  script.suffer('n2', 'toggles the store');
  script.recover('n2');
  backUp(world, world.host('n2').data!);
  script.suffer('n2', 'is lost');
  script.recover('n3', '--lost n2');
  expect(script.writable()).toEqual(['n3']);
  expect(script.recover('n1', OWN_DATA)).toContain(`cluster ${script.clusterOn('n3')} has superseded this one`);
});

test('an undo that starts a cluster in --lost, on a host that is cut off, makes that declaration false', () => {
  const script = new Script(2);
  script.suffer('n1', 'changes sides');
  script.recover('n2', OWN_DATA);
  const declared = script.clusterOn('n2');
  script.suffer('n2', 'toggles the store');
  script.recover('n2', OWN_DATA);
  script.recover('n1', `${OWN_DATA} --lost ${declared}`, ({ isHeld }) => isHeld);
  script.recover('n2', '--undo');
  expect([script.clusterOn('n2'), ...script.world.limits]).toEqual([declared]);
  script.proceed('n1');
  expect([script.writable(), ...script.world.limits]).toEqual([['n1', 'n2'], 'false declaration']);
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

test.each(['is lost', 'loses its disk'] as const)(
  'no screen owes a write that was overwritten by hand, once its other host %s',
  (fault) => {
    const script = new Script(2);
    const { world } = script;
    const backup = { ...world.host('n1').data! };
    script.story.write();
    recoverOnN1(script, ['n2']);
    // Only the data directories have the write, and no screen has covered it.
    world.store.backups.length = world.shown.length = 0;
    world.isTampered = world.isManual = true;
    startOn(world, world.host('n1'), backup);
    expect(() => checkLosses(world, backup)).toThrow('is lost, and no screen said so');
    // The model takes no disk from a host with a journal.
    world.host('n2').journal = undefined;
    script.story.suffer(world.host('n2'), fault);
    expect(() => checkLosses(world, backup)).not.toThrow();
  },
);

test('the advice lets a host join a cluster that runs again, although its lost successor still counts', () => {
  const script = new Script(3);
  script.suffer('n3', 'stops etcd');
  const running = recoverOnN1(script, ['n2']);
  script.recover('n2', '--undo');
  script.suffer('n1', 'stops etcd');
  script.recover('n2', `--latest --lost n1,n3,${running}`);
  script.suffer('n2', 'is lost');
  Object.assign(script.world.host('n1'), { isUp: true, isDead: false, isStopped: false });
  expect(script.recover('n3', '--join n1')).toContain(`doctor\` on a host of cluster ${running}`);
  script.story.followHint();
  script.recover('n3', '--join n1');
  expect(script.writable()).toEqual(['n1,n3']);
});

describe('if a joined host recovers a cluster in the middle of its undo,', () => {
  /** @returns the output of the rest of the undo */
  function recoverDuringUndo(script: Script): string {
    recoverOnN1(script, ['n2']);
    script.suffer('n1', 'changes sides');
    script.recover('n1', '--undo', ({ journal }) => journal?.done.includes('undo-restore') === true);
    script.suffer('n1', 'kills recover', 'reconnects all');
    script.recover('n2');
    return script.recover('n1', '--undo');
  }

  test('the undo starts no old member that would have a quorum', () => {
    const script = new Script(2);
    script.suffer('n2', 'stops etcd');
    recoverOnN1(script, []);
    expect(recoverDuringUndo(script)).toContain('stays stopped');
    expect(script.writable()).toEqual(['n2']);
  });

  test('an old member without a quorum does not prevent the next recovery of that host', () => {
    const script = new Script(2);
    recoverOnN1(script, ['n2']);
    expect(recoverDuringUndo(script)).toContain('undo-start-etcd');
    expect(script.recover('n2', OWN_DATA)).toContain('start-etcd');
    expect(script.writable()).toEqual(['n2']);
  });
});

test('a cluster that an earlier recovery has declared lost is a rival when it responds again', () => {
  const script = new Script(2);
  script.suffer('n2', 'stops etcd');
  const returned = recoverOnN1(script, []);
  script.suffer('n1', 'loses power');
  script.recover('n2', `${OWN_DATA} --lost ${returned},n1`);
  script.suffer('n2', 'stops etcd');
  script.revive('n1');
  script.story.check();
  expect(script.recover('n2', OWN_DATA)).toContain(`cluster ${returned} runs on n1 and may accept writes`);
  expect(script.writable()).toEqual(['n1']);
});

test.each([
  { isRestoreBackedUp: false, limits: ['omitted members'] },
  { isRestoreBackedUp: true, limits: [] },
])(
  '`doctor` names the backup of a member that a plan has left out only after that of the restore (%j)',
  ({ isRestoreBackedUp, limits }) => {
    const script = new Script(2);
    const { world } = script;
    const [restored, omitted] = [world.host('n1'), world.host('n2')];
    world.isManual = world.isTampered = true;
    backUp(world, restored.data!);
    new ManualOperator(world).followPlan([restored]);
    if (isRestoreBackedUp) backUp(world, restored.data!);
    startOn(world, omitted, { ...omitted.data!, history: world.next(), members: [{ name: 'n2', learner: false }] });
    script.story.write();
    for (const { data } of [omitted, restored]) backUp(world, data!);
    script.suffer('n2', 'is lost');
    script.finish();
    expect([...world.limits]).toEqual(limits);
  },
);

test('it is a limit if a learner that is cut off starts empty, and forms a quorum with another emptied member', () => {
  const script = new Script(3);
  backUp(script.world, script.world.host('n1').data!);
  script.suffer('n2', 'loses its disk');
  script.recover('n2', '', ({ data }) => data !== undefined);
  script.suffer('n2', 'kills recover');
  script.suffer('n1', 'changes sides', 'sees the others emptied');
  script.recover('n1');
  expect([script.writable(), ...script.world.limits]).toEqual([['n1', 'n2,n3'], 'unseen members']);
});

test('it is a limit if the host of a recovery is lost, one joiner goes back without a quorum, and another recovers', () => {
  const script = new Script(3, 1);
  script.suffer('n2', 'loses power');
  recoverOnN1(script, ['n3', 'n4']);
  script.recover('n3', '--undo');
  script.suffer('n1', 'is lost');
  script.suffer('n4', 'stops etcd');
  script.recover('n3', '--undo --lost n1');
  script.recover('n4', OWN_DATA);
  script.suffer('n2', 'boots');
  expect([script.writable(), ...script.world.limits]).toEqual([['n2,n3', 'n4'], 'unconnected hosts']);
});

describe('if a join is interrupted, and its recovery is undone without a store,', () => {
  function undoDuringJoin(script = new Script(2), firstArgs = OWN_DATA): Script {
    script.suffer('n1', 'toggles the store');
    script.suffer('n2', 'stops etcd');
    script.recover('n1', firstArgs);
    recoverOnN1(script, []);
    script.recover('n2', '--join n1', ({ journal }) => journal?.done.includes('stop-etcd') === true);
    script.suffer('n2', 'kills recover');
    script.recover('n1', '--undo');
    return script;
  }

  test('it is a limit that the advice does not let the host join', () => {
    const script = undoDuringJoin();
    expect(script.recover('n2', '--join n1')).toContain(`has superseded cluster ${script.clusterOn('n1')}`);
    script.finish();
    expect([script.writable(), ...script.world.limits]).toEqual([['n1'], 'unconnected hosts']);
  });

  test('that limit excuses no lost write', () => {
    const script = undoDuringJoin();
    script.world.acknowledged.push(9999);
    expect(() => script.finish()).toThrow('write 9999 is lost');
  });

  test('the host joins after the undo is repeated with the store, and a lost host that returns finds no old member', () => {
    const script = new Script(3);
    script.suffer('n3', 'loses power');
    undoDuringJoin(script, `${OWN_DATA} --lost n2,n3`);
    script.suffer('n1', 'toggles the store');
    script.recover('n1', '--undo');
    script.revive('n3');
    expect(script.writable()).toEqual(['n1']);
    script.recover('n2', '--join n1');
    expect(script.writable()).toEqual(['n1,n2']);
  });

  test('the host joins after it has undone its own join', () => {
    const script = undoDuringJoin();
    script.recover('n2', '--undo');
    script.recover('n2', '--join n1');
    expect(script.writable()).toEqual(['n1,n2']);
  });

  test('a host that was declared lost joins too, after an undo that leaves its old member stopped', () => {
    const script = new Script(3);
    script.suffer('n3', 'stops etcd');
    undoDuringJoin(script, `${OWN_DATA} --lost n2,n3`);
    script.world.host('n2').onlyJoins = false;
    script.world.host('n3').isStopped = false;
    expect(script.recover('n2', '--undo')).toContain('stays stopped');
    script.recover('n2', '--join n1');
    expect(script.writable()).toEqual(['n1,n2']);
  });
});
