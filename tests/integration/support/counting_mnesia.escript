#!/usr/bin/env escript
%%! +S 1:1 +sbwt none +sbwtdcpu none +sbwtdio none -noinput
%% The application of counting_databases.py with Mnesia, and with the same words and output. It opens no port.
-mode(compile).
-define(SLOTS, 97).

main([Verb, "mnesia", Folder | More]) ->
    logger:set_primary_config(level, none),
    application:set_env(mnesia, dir, Folder),
    application:set_env(mnesia, dump_log_write_threshold, 100),
    mnesia:create_schema([node()]),
    ok = mnesia:start(),
    mnesia:create_table(pairs, [{disc_copies, [node()]}]),
    ok = mnesia:wait_for_tables([pairs], 60000),
    Last = check(),
    case Verb of
        "check" -> io:format("~b~n", [Last]), stopped = mnesia:stop();
        "write" -> write(Last + 1, 1000 div list_to_integer(hd(More)))
    end.

value(Number) -> {Number, binary:copy(<<Number:32>>, 750)}.

read(Key) ->
    case mnesia:dirty_read(pairs, Key) of
        [{pairs, Key, Value}] -> Value;
        [] -> 0
    end.

check() ->
    Last = read(last),
    Rows = lists:seq(1, Last),
    Rows = lists:sort([Number || {row, Number} <- mnesia:dirty_all_keys(pairs)]),
    [] = [Number || Number <- lists:seq(max(1, Last - ?SLOTS + 1), Last), read({slot, Number rem ?SLOTS}) /= value(Number)],
    Last.

write(Number, Pause) ->
    Pairs = [{last, Number}, {{row, Number}, x}, {{slot, Number rem ?SLOTS}, value(Number)}],
    {atomic, _} = mnesia:sync_transaction(fun() -> [mnesia:write({pairs, Key, Value}) || {Key, Value} <- Pairs] end),
    ok = mnesia:sync_log(),
    io:format("~b~n", [Number]),
    timer:sleep(Pause),
    write(Number + 1, Pause).
