# The least that the chart asks for.
networkPolicy: {enabled: true}
config: {topology: {registration_auth: {type: none}}}
