import { expect, test } from 'vitest';
import { parseSelection } from './registry.ts';

test.each([
  [['deployment/web'], ['deployment'], 'web'],
  [['deployments.apps', 'web'], ['deployments.apps'], 'web'],
  [['ConfigMaps'], ['ConfigMaps'], undefined],
  [['deploy,cm'], ['deploy', 'cm'], undefined],
  [['clusterrole/system:node'], ['clusterrole'], 'system:node'],
  [[], [], undefined],
] as const)('%j is parsed as in kubectl', (args, kinds, name) =>
  expect(parseSelection(args, 'shop')).toEqual({ kinds, name, namespace: 'shop' }),
);

test.each([
  [['/app/settings']],
  [['app/']],
  [['a/b/c']],
  [['deployment/web', 'api']],
  [['a', 'b', 'c']],
  [['deploy,cm/web']],
  [['']],
] as const)('%j is not a kubectl-style name', (args) => expect(parseSelection(args, undefined)).toBeUndefined());
