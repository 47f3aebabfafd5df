import type { Codec } from './channel.ts';

/** AuthRoleListRequest {}. With authentication enabled, every release serves it only to the root role. The roles are not decoded. */
export const ROLE_LIST: Codec<undefined, true> = {
  path: '/etcdserverpb.Auth/RoleList',
  encode: () => Buffer.alloc(0),
  decode: () => true,
};
