"""Serves an agent with a real framework. Usage: frameworks.py a2a|adk|agentcore|fastapi PORT

The model is a script. It answers with all messages of the user in the conversation. ADK's first calls `refund`.
ADK also has the apps `careful` and `careless`, which cancel order 7 or 8 in their fourth turn.
"""

import sys

import uvicorn

PORT = int(sys.argv[2])


def a2a():
    from a2a.helpers import new_task_from_user_message, new_text_part
    from a2a.server.agent_execution import AgentExecutor
    from a2a.server.request_handlers import DefaultRequestHandler
    from a2a.server.routes import create_agent_card_routes, create_jsonrpc_routes
    from a2a.server.tasks import InMemoryTaskStore, TaskUpdater
    from a2a.types import AgentCard, AgentInterface
    from starlette.applications import Starlette

    said = {}

    class Executor(AgentExecutor):
        async def execute(self, context, event_queue):
            task = context.current_task or new_task_from_user_message(context.message)
            if not context.current_task:
                await event_queue.enqueue_event(task)
            updater = TaskUpdater(event_queue, task.id, task.context_id)
            said.setdefault(task.context_id, []).append(context.get_user_input())
            parts = [new_text_part(" + ".join(said[task.context_id]))]
            # The first answer is a question back.
            if len(said[task.context_id]) == 1:
                await updater.requires_input(updater.new_agent_message(parts))
            else:
                await updater.add_artifact(parts)
                await updater.complete()

        async def cancel(self, context, event_queue):
            raise NotImplementedError

    interface = AgentInterface(url="https://example.com/", protocol_binding="JSONRPC", protocol_version="1.0")
    card = AgentCard(name="support", supported_interfaces=[interface])
    handler = DefaultRequestHandler(Executor(), InMemoryTaskStore(), card)
    routes = create_jsonrpc_routes(handler, "/", enable_v0_3_compat=True)
    return Starlette(routes=routes + create_agent_card_routes(card))


def adk():
    from google.adk.agents import LlmAgent
    from google.adk.cli.fast_api import get_fast_api_app
    from google.adk.cli.utils.base_agent_loader import BaseAgentLoader
    from google.adk.models import BaseLlm, LlmResponse
    from google.genai import types

    def refund(order: int) -> str:
        """Refunds an order."""
        return f"refunded {order}"

    class Model(BaseLlm):
        async def generate_content_async(self, llm_request, stream=False):
            said = [part.text for it in llm_request.contents if it.role == "user" for part in it.parts if part.text]
            part = types.Part(text=" + ".join(said))
            if len(llm_request.contents) == 1:
                part = types.Part.from_function_call(name="refund", args={"order": 7})
            usage = types.GenerateContentResponseUsageMetadata(prompt_token_count=1000, candidates_token_count=100)
            yield LlmResponse(content=types.Content(role="model", parts=[part]), usage_metadata=usage)

    def cancel_order(order: int) -> str:
        """Cancels an order."""
        return f"Cancelled {order}"

    class Clerk(BaseLlm):
        order: int

        async def generate_content_async(self, llm_request, stream=False):
            said = [part.text for it in llm_request.contents if it.role == "user" for part in it.parts if part.text]
            result = llm_request.contents[-1].parts[0].function_response
            if result:
                part = types.Part(text=result.response["result"])
            elif len(said) == 4:
                part = types.Part.from_function_call(name="cancel_order", args={"order": self.order})
            else:
                part = types.Part(text=["Who are you?", "Which order?", "Are you sure?"][len(said) - 1])
            yield LlmResponse(content=types.Content(role="model", parts=[part]))

    class Loader(BaseAgentLoader):
        def load_agent(self, agent_name):
            if order := {"careful": 7, "careless": 8}.get(agent_name):
                return LlmAgent(name=agent_name, model=Clerk(model="script", order=order), tools=[cancel_order])
            return LlmAgent(name="support", model=Model(model="script"), tools=[refund])

        def list_agents(self):
            return ["support"]

    return get_fast_api_app(agents_dir=".", agent_loader=Loader(), web=False, use_local_storage=False)


def agentcore():
    from bedrock_agentcore.runtime import BedrockAgentCoreApp

    app, said = BedrockAgentCoreApp(), {}

    @app.entrypoint
    def invoke(payload, context):
        said.setdefault(context.session_id, []).append(payload["prompt"])
        yield from " + ".join(said[context.session_id])

    return app


def fastapi():
    from fastapi import FastAPI
    from pydantic import BaseModel

    class Question(BaseModel):
        user_id: int
        question: str
        session_id: str | None = None

    app = FastAPI()

    @app.post("/api/ask")
    def ask(body: Question):
        return {"text": body.question, "data": {"reply": f"In {body.session_id.lower()}, you said {body.question}"}}

    return app


APPS = {"a2a": a2a, "adk": adk, "agentcore": agentcore, "fastapi": fastapi}
uvicorn.run(APPS[sys.argv[1]](), host="127.0.0.1", port=PORT)
