/** Rounds down, so that 100 % means full. */
export function percent(share: number): string {
  return `${share > 0 && share < 0.01 ? '< 1' : Math.floor(share * 100)} %`;
}
