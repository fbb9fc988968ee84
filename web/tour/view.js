// Draws the parts of the tour's screen.

import { drawPicture } from "#web/picture/draw.js";
import { shape } from "#web/picture/shapes.js";
import { element, part, setText } from "#web/tour/dom.js";
import { CHAPTERS, STEPS } from "#web/tour/steps.js";

/** @import { Layout, Picture } from "../picture/types.d.ts" */
/** @import { Choice, Scene, Step, SummaryStep } from "./types.d.ts" */
/** @typedef {{ label: string, style: "primary" | "choice" | "skip", act: () => void }} Action */

export function createChapterLinks() {
  for (const chapter of CHAPTERS) {
    const number = STEPS.findIndex((step) => step.chapter === chapter) + 1;
    const ticks = element("span", { class: "ticks" }, ...chapter.steps.map(() => element("i")));
    const attributes = { href: `#tour=${number}`, style: `flex: ${chapter.steps.length}` };
    part("chapters").append(element("a", attributes, ticks, chapter.name));
  }
}

/** @param {number} index */
export function drawProgress(index) {
  setText("number", `${index + 1} of ${STEPS.length}`);
  part("chapters").querySelectorAll("i").forEach((tick, step) => tick.classList.toggle("done", step <= index));
  for (const link of part("chapters").children) {
    link.ariaCurrent = link.textContent === STEPS[index].chapter.name ? "step" : null;
  }
}

/**
 * Creates the list of a summary, or an empty figure for each run.
 * @param {Step} step
 */
export function createStages(step) {
  if ("terms" in step) {
    const entries = Object.entries(step.terms).map(([term, meaning]) =>
      element("div", {}, element("dt", {}, term), " ", element("dd", {}, meaning)),
    );
    part("stages").replaceChildren(element("dl", {}, ...entries));
    return;
  }

  const figures = step.runs.map(() => element("figure", {}, element("figcaption"), shape("svg", { role: "img" })));
  part("stages").replaceChildren(...figures);
}

/**
 * @param {Picture[]} pictures
 * @param {Layout} layout
 * @param {Scene["outcomes"]} outcomes
 */
export function drawStages(pictures, layout, outcomes) {
  part("stages").querySelectorAll("svg").forEach((svg, index) => drawPicture(svg, pictures[index], layout));
  if (pictures.length === 1) return;

  for (const [index, caption] of part("stages").querySelectorAll("figcaption").entries()) {
    const outcome = outcomes?.[index];
    const heading = element("b", {}, `Run ${index + 1}${outcome ? `: ${outcome.cause}` : ""}`);
    caption.replaceChildren(heading, " ", outcome?.effect ?? "");
  }
}

/**
 * @param {string} title
 * @param {string} text
 * @param {Choice} [choice] The student's prediction, which gets a verdict.
 */
export function drawCaption(title, text, choice) {
  setText("title", title);

  const isRight = choice?.isRight ?? false;
  const verdict = choice?.verdict ?? (isRight ? "Right" : "Not quite");
  part("verdict").className = isRight ? "right" : "wrong";
  setText("verdict", choice ? `${isRight ? "✓" : "✕"} ${verdict}` : "");

  const pieces = text.replace(/\n */g, " ").split("*");
  part("sentence").replaceChildren(...pieces.map((piece, index) => (index % 2 ? element("dfn", {}, piece) : piece)));
}

/**
 * @param {Action[]} actions
 * @param {SummaryStep["links"]} links
 */
export function drawActions(actions, links = []) {
  // The first button is reused so that it keeps the focus.
  const container = part("actions");
  const kept = actions.length ? container.querySelector("button") : null;
  for (const control of [...container.children]) {
    if (control !== kept) control.remove();
  }

  for (const [index, { label, style, act }] of actions.entries()) {
    const button = kept && index === 0 ? kept : container.appendChild(element("button", { type: "button" }));
    button.textContent = label;
    button.className = style;
    button.onclick = act;
  }
  for (const { href, label } of links) {
    container.append(element("a", { href, class: container.children.length ? "" : "primary" }, label));
  }
}
