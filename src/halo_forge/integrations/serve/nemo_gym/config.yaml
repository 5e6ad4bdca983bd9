# `halo-forge serve --nemo-gym` writes this file at each start. Put your own settings into a second --config file.
halo_forge:
  resources_servers:
    halo_forge:
      entrypoint: app.py
      domain: coding
      description: The episodes of halo-forge serve
      halo_forge_url: {url}

{agent}:
  responses_api_agents:
    simple_agent:
      entrypoint: app.py
      max_steps: {max_steps}
      resources_server:
        type: resources_servers
        name: halo_forge
      model_server:
        type: responses_api_models
        name: policy_model

halo_forge_environment:
  environment_servers:
    legacy_agent:
      entrypoint: app.py
      agent_server:
        type: responses_api_agents
        name: {agent}
