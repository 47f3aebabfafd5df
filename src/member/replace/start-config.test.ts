import { describe, expect, test } from 'vitest';
import { givenSettings } from '../../platform/settings.ts';
import { settingsProblems, startConfig } from './start-config.ts';

describe('the start settings of a member', () => {
  const joinedAs = { name: 'm3', initialCluster: 'm1=http://a:1,m3=http://c:1' };

  test('flags override the environment, and the last flag wins', () => {
    const args = ['etcd', '--name', 'm2', '-name=m3', '--initial-cluster=x=y'];
    const settings = givenSettings(args, ['ETCD_NAME=no', 'ETCD_INITIAL_CLUSTER_STATE=existing']);
    expect(startConfig('unit', { settings })).toEqual({
      where: 'unit',
      name: 'm3',
      initialCluster: 'x=y',
      initialClusterState: 'existing',
    });
  });

  test('are valid with the members in any order, and each problem has its own message', () => {
    const right = { where: 'unit', name: 'm3', initialCluster: 'm3=http://c:1, m1=http://a:1,', initialClusterState: 'existing' };
    expect(settingsProblems(right, joinedAs)).toEqual([]);
    expect(settingsProblems({ ...right, name: undefined }, joinedAs)).toEqual([]);
    const wrong = settingsProblems(
      { where: 'unit', name: 'm9', initialCluster: 'm3=http://c:1', initialClusterState: undefined },
      joinedAs,
    );
    expect(wrong).toEqual([
      expect.stringMatching(/does not set initial-cluster-state, which defaults to new.*set it to existing/),
      expect.stringContaining('exactly the current members: initial-cluster=m1=http://a:1,m3=http://c:1'),
      expect.stringMatching(/names the member m9.*names it m3/),
    ]);
    expect(settingsProblems({ ...right, initialCluster: undefined, initialClusterState: 'new' }, joinedAs)).toEqual([
      expect.stringContaining('initial-cluster-state to new'),
      expect.stringContaining('no initial-cluster'),
    ]);
  });
});
