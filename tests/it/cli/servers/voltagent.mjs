// Serves an agent with VoltAgent. Started by `servers.py voltagent PORT`, which provides the model.
import { createOpenAICompatible } from "@ai-sdk/openai-compatible";
import { Agent, createTool, VoltAgent } from "@voltagent/core";
import { honoServer } from "@voltagent/server-hono";
import { z } from "zod";

const model = createOpenAICompatible({ name: "script", baseURL: process.env.OPENAI_BASE_URL })("script");
const refund = createTool({
  name: "refund",
  description: "Refunds an order.",
  parameters: z.object({ order: z.number() }),
  execute: async ({ order }) => `refunded ${order}`,
});
const support = new Agent({ name: "support", instructions: "Help the customer.", model, tools: [refund] });

new VoltAgent({
  agents: { support },
  server: honoServer({ hostname: "127.0.0.1", port: Number(process.argv[2]) }),
  // The check would ask the npm registry for updates.
  checkDependencies: false,
});

process.stdin.on("end", () => process.exit()).resume();
