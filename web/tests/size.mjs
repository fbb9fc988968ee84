// The longest tests check a sample of their cases, unless `.ci/run extended` asks for all.

export const IS_EXTENDED = "LARGE_SAMPLES" in process.env;

export const everyNth = (stride, cases) => cases.filter((_, index) => IS_EXTENDED || index % stride === 0);

export const firstFew = (count, cases) => (IS_EXTENDED ? cases : cases.slice(0, count));
