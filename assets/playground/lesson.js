// The lesson panel. Each lesson consists of a prediction, an experiment, an explanation and a final
// check.

// The number of runs used to compute each statistic. The runs are executed in batches.
const RUNS = 1000;
const BATCH_SIZE = 25;

// The current lesson, or null if none is open.
let lesson = null;

function section(title, ...children) {
  return element("div", {}, element("h3", {}, title), ...children);
}

const paragraph = (text) => element("p", {}, ...prose(text));

function button(text, act) {
  const created = element("button", { type: "button" }, text);
  created.addEventListener("click", act);
  return created;
}

// Renders a question as multiple-choice buttons or a text field. `answered` is called with the
// answer and an element for feedback.
function question({ text, choices }, answered) {
  const feedback = element("p", { "role": "status", "class": "feedback" });
  const give = (answer) => answered(answer, feedback);
  if (choices.length)
    return [paragraph(text), ...choices.map((choice) => button(choice, () => give(choice))), feedback].map((part) => {
      if (part.tagName === "BUTTON") part.replaceChildren(...prose(part.textContent));
      return part;
    });
  const form = element("form", {}, element("input", { "aria-label": "Your answer", "autocomplete": "off" }), button("Answer", () => form.requestSubmit()));
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    give(form.firstElementChild.value);
  });
  return [paragraph(text), form, feedback];
}

// Scrolls the sidebar to the top so that the task is visible.
const showTask = () => (document.querySelector(".side").scrollTop = 0);

async function openLesson(name) {
  const { text, shown, lesson: details, mistakes } = await ENGINE.ask({ ask: "open", name });
  if (mistakes) return notice(mistakes[0].message);
  lesson = { name, shown, ...details };
  await begin(text);
  $("lessons").value = name;
  $("lesson").hidden = false;
  const number = $("lessons").selectedIndex;
  $("lesson").replaceChildren(
    element("h2", {}, `${number}. ${$("lessons").selectedOptions[0].textContent.replace(/^\d+\. /, "")}`),
    paragraph(lesson.begin),
    section("Make a prediction", ...question(lesson.predict, predicted)),
  );
  showTask();
  // The question refers to the moment one minute before the end of the script.
  seek(runResult.ended - 60_000_000);
}

// Records the prediction without revealing the answer, so that the student runs the experiment
// first.
function predicted(answer, feedback) {
  lesson.guess = answer;
  if ($("lesson").querySelector(".task")) return;
  feedback.textContent = "Now run the experiment to find out.";
  const task = section("Experiment", paragraph(lesson.do || "Press `Run`."), lesson.see ? paragraph(`What to watch: ${lesson.see}`) : "");
  task.className = "task";
  task.append(button("Run it for me", demonstrate), button("Show the answer", explain));
  $("lesson").append(task);
  task.scrollIntoView({ block: "nearest" });
}

async function demonstrate() {
  const at = now;
  replaceText(lesson.shown);
  if (await run()) seek(at);
  startTime();
}

async function explain() {
  if ($("lesson").querySelector(".answer")) return;
  const { right, answer } = await ENGINE.ask({ ask: "answer", lesson: lesson.name, question: "predict", answer: lesson.guess });
  const figures = element("ul", { class: "figures" });
  const verdict = right ? "You were right: " : "The answer is: ";
  const part = section("Answer", element("p", {}, element("b", {}, verdict, ...prose(answer))), paragraph(lesson.answer), figures);
  part.className = "answer";
  if (lesson.try) part.append(section("Going further", paragraph(lesson.try)));
  if (lesson.check) part.append(section(lesson.check.typed ? "Check your understanding" : "Your turn", ...check(lesson.check)));
  $("lesson").append(part);
  part.scrollIntoView({ block: "nearest" });
  measure(lesson, figures);
}

function check(details) {
  if (details.typed)
    return question(details, async (answer, feedback) => {
      const { right } = await ENGINE.ask({ ask: "answer", lesson: lesson.name, question: "check", answer });
      feedback.textContent = right ? "Correct." : "Not quite. Try it in the cluster and answer again.";
    });
  const feedback = element("p", { "role": "status", "class": "feedback" });
  const judge = async () => {
    const { reached, why, mistakes } = await ENGINE.ask({ ask: "judge", lesson: lesson.name, text: TEXT.value });
    feedback.textContent = reached ? "Goal reached." : `Not yet: ${why ?? mistakes[0].message}`;
  };
  return [paragraph(details.text), button("Start over", () => restartLesson()), button("Check my solution", judge), feedback];
}

async function restartLesson() {
  const { text } = await ENGINE.ask({ ask: "open", name: lesson.name });
  await begin(text);
  seek(runResult.ended - 60_000_000);
}

// Computes the lesson's statistics, updating them after each batch. A separate worker keeps the
// main engine responsive.
async function measure({ name, figures }, list) {
  const engine = new Engine(ENGINE.module);
  engine.isQuiet = true;
  const items = Array.from({ length: figures }, () => element("li", {}, "…"));
  list.replaceChildren(...items, element("li", { class: "runs" }));
  const values = items.map(() => []);
  for (let runs = 0; runs < RUNS && list.isConnected; runs += BATCH_SIZE) {
    for (const [number, item] of items.entries()) {
      const reply = await engine.ask({ ask: "figure", lesson: name, number, runs: BATCH_SIZE, values: values[number] });
      if (reply.mistakes) return void (item.textContent = reply.mistakes[0].message);
      values[number] = reply.values;
      item.replaceChildren(...prose(reply.says));
    }
    list.lastElementChild.textContent = `Measured in your browser over ${runs + BATCH_SIZE} runs with different seeds.`;
  }
  engine.worker?.terminate();
}

function closeLesson() {
  lesson = null;
  $("lesson").hidden = true;
  $("lessons").value = "";
}

$("lessons").addEventListener("change", () => ($("lessons").value ? openLesson($("lessons").value) : closeLesson()));
