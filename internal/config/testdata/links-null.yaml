topology: {links: }
