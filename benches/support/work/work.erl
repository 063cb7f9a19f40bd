%% The work of mod.rs on Erlang nodes. The driver is n@127.1.0.1, and prints one figure.
-module(work).
-export([member/0, requests/3, stream/2, tell/1, burst/2, one/1, call/1, sessions/1, start_sessions/2]).

%% Runs a member until its standard input ends.
-spec member() -> no_return().
member() ->
    start_sink(),
    io:format("up~n"),
    _ = io:get_line(""),
    halt().

-spec start_sink() -> true.
start_sink() -> register(sink, spawn(fun() -> sink(0) end)).

-spec sink(integer()) -> no_return().
sink(Last) ->
    receive
        {work, From, #{text := Text, rows := Rows, bytes := Bytes}} ->
            From ! byte_size(Text) + length(Rows) + byte_size(Bytes),
            sink(Last);
        {note, #{number := _, text := _}} ->
            sink(os:system_time(microsecond));
        {ask, From} ->
            From ! Last,
            sink(Last)
    end.

-spec sinks(pos_integer()) -> [{sink, node()}].
sinks(Nodes) ->
    start_sink(),
    Names = [list_to_atom("n@127.1.0." ++ integer_to_list(I)) || I <- lists:seq(1, Nodes)],
    [true = net_kernel:connect_node(Name) || Name <- Names],
    [{sink, Name} || Name <- Names].

-spec text() -> binary().
text() -> binary:copy(<<"x">>, 100).

-spec work(text | rows | bytes) -> map().
work(text) -> #{text => text(), rows => [], bytes => <<>>};
work(bytes) -> #{text => <<>>, rows => [], bytes => <<<<I:8>> || I <- lists:seq(0, 65535)>>};
work(rows) ->
    Row = fun(I) -> #{id => I, name => <<"item ", (integer_to_binary(I))/binary>>, price => I * 1.5, tags => [<<"red">>, <<"small">>]} end,
    #{text => <<>>, rows => lists:map(Row, lists:seq(0, 99)), bytes => <<>>}.

-spec requests(text | rows | bytes, pos_integer(), pos_integer()) -> no_return().
requests(Load, InFlight, Milliseconds) ->
    [_, Sink] = sinks(2),
    Message = {work, self(), work(Load)},
    [Sink ! Message || _ <- lists:seq(1, InFlight)],
    Next = fun() -> receive _ -> Sink ! Message end end,
    repeat(Next, Milliseconds div 10),
    say(repeat(Next, Milliseconds) * 1000 / Milliseconds).

-spec stream(pos_integer(), pos_integer()) -> no_return().
stream(Nodes, Milliseconds) -> notes(sinks(Nodes), fun(Send) -> repeat(Send, Milliseconds) end).

-spec tell(pos_integer()) -> no_return().
tell(Milliseconds) -> notes(tl(sinks(2)), fun(Send) -> repeat(Send, Milliseconds) end).

-spec burst(pos_integer(), pos_integer()) -> no_return().
burst(Nodes, Count) -> notes(sinks(Nodes), fun(Send) -> length([Send() || _ <- lists:seq(1, Count)]) end).

%% Says how many notes per second reach all sinks. Run sends them, and returns their number.
-spec notes([{sink, node()}], fun((fun()) -> non_neg_integer())) -> no_return().
notes(Sinks, Run) ->
    {Note, Start} = {{note, #{number => 1, text => text()}}, os:system_time(microsecond)},
    Count = Run(fun() -> [Sink ! Note || Sink <- Sinks] end),
    say(Count * 1.0e6 / (lists:max(ask(Sinks, {ask, self()})) - Start)).

-spec one(pos_integer()) -> no_return().
one(Nodes) ->
    Sinks = sinks(Nodes),
    say(median(21, fun() ->
        Start = os:system_time(microsecond),
        [Sink ! {note, #{number => 1, text => text()}} || Sink <- Sinks],
        timer:sleep(150),
        lists:max(ask(Sinks, {ask, self()})) - Start
    end)).

-spec call(pos_integer()) -> no_return().
call(Nodes) ->
    Sinks = sinks(Nodes),
    say(median(21, fun() ->
        timer:sleep(150),
        element(1, timer:tc(fun() -> ask(Sinks, {work, self(), work(text)}) end))
    end)).

%% Says the microseconds for each message, when one goes to each of many processes of another node.
-spec sessions(pos_integer()) -> no_return().
sessions(Count) ->
    [_, {sink, Node}] = sinks(2),
    Sessions = erpc:call(Node, work, start_sessions, [Count, self()]),
    Round = fun() ->
        [Session ! {update, text()} || Session <- Sessions],
        receive round -> ok end
    end,
    Round(),
    say(1000 / Count * median(5, fun() ->
        timer:sleep(300),
        element(1, timer:tc(Round))
    end)).

-spec start_sessions(pos_integer(), pid()) -> [pid()].
start_sessions(Count, Hub) ->
    Updates = atomics:new(1, []),
    [spawn(fun() -> session(Updates, Count, Hub) end) || _ <- lists:seq(1, Count)].

-spec session(atomics:atomics_ref(), pos_integer(), pid()) -> no_return().
session(Updates, Count, Hub) ->
    receive {update, _} -> ok end,
    case atomics:add_get(Updates, 1, 1) rem Count of
        0 -> Hub ! round;
        _ -> ok
    end,
    session(Updates, Count, Hub).

-spec ask([{sink, node()}], tuple()) -> [integer()].
ask(Sinks, Message) ->
    [Sink ! Message || Sink <- Sinks],
    [receive Answer -> Answer end || _ <- Sinks].

%% Returns the median of some times in microseconds, in milliseconds.
-spec median(pos_integer(), fun(() -> integer())) -> float().
median(Count, Measure) -> lists:nth(Count div 2 + 1, lists:sort([Measure() || _ <- lists:seq(1, Count)])) / 1000.

%% Returns how often a function runs in a time.
-spec repeat(fun(), non_neg_integer()) -> non_neg_integer().
repeat(Step, Milliseconds) -> repeat(Step, erlang:monotonic_time(millisecond) + Milliseconds, 0).

-spec repeat(fun(), integer(), non_neg_integer()) -> non_neg_integer().
repeat(Step, End, Count) ->
    case erlang:monotonic_time(millisecond) < End of
        true -> Step(), repeat(Step, End, Count + 1);
        false -> Count
    end.

-spec say(float()) -> no_return().
say(Figure) ->
    io:format("~f~n", [Figure]),
    halt().
