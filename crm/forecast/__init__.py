"""Says what would happen, and why. Nothing is printed here.

    rehearsal  what each fault would do to the services
    review     what a command or an edit would do
    why        why a resource runs where it does, and which command helps

Read `review.command` first.
"""
