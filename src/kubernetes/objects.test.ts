import { describe, expect, test } from 'vitest';
import { objectsOf, textOf } from './json.ts';
import type { Pod } from './objects.ts';
import type { JsonObject } from './types.ts';

const imagesOf = (pod: Pod): string[] => objectsOf(pod.spec?.containers).map(({ image }) => textOf(image));

describe('a typed object', () => {
  test.each<[JsonObject, string[]]>([
    [{ spec: null }, []],
    [{ spec: 'text' }, []],
    [{ spec: { containers: { image: 'etcd' } } }, []],
    [{ spec: { containers: [null, 'text', { image: 3.6 }, { image: 'etcd' }] } }, ['', 'etcd']],
  ])('tolerates values of the wrong type: %j', (pod, images) => {
    expect(imagesOf(pod)).toEqual(images);
  });

  test('does not compile with a misspelled field or an unchecked list', () => {
    const pod: Pod = { spec: { nodeName: 'n1', containers: true } };
    // @ts-expect-error The field is nodeName.
    expect(pod.spec?.nodename).toBeUndefined();
    // @ts-expect-error A list needs listOf.
    expect(pod.spec?.containers?.length).toBeUndefined();
  });
});
