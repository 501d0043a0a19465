namespace Raft.Core.Tests.Harness;

/// <summary>One call of a simulated store. Its times are positions among the events of all calls.</summary>
internal sealed class StoreCall(int number, int node, StoreProgram program, long began)
{
    public int Number => number;

    public StoreProgram Program => program;

    public long Began => began;

    /// <summary>The maximum if the call may take effect at any later time.</summary>
    public long Ended { get; set; } = long.MaxValue;

    /// <summary>What the function has returned or thrown; null if the caller got neither.</summary>
    public string? Outcome { get; set; }

    /// <summary>Whether the caller was told that nothing was written.</summary>
    public bool IsRefused { get; set; }

    /// <summary>Whether that was because the store was full.</summary>
    public bool DidNotFit { get; set; }

    public override string ToString() => $"call {number} at n{node} ({program.Name}: {Outcome})";
}

/// <summary>Checks that the calls of a store are strictly serializable.</summary>
/// <remarks>
/// Each transaction that writes also leaves a mark, and the order of the marks is the proposed serial order. A wrong
/// order can only fail the check. The model runs the writers in that order, and lets keys expire between them, by the
/// times of their marks. Each other call must then fit some state between the calls that had ended before it began, and
/// those that began after it had ended.
/// </remarks>
internal static class StoreHistory
{
    /// <param name="calls">In the order of their beginnings, which is that of their numbers.</param>
    /// <param name="marks">The numbers of the calls that have written, with the cluster times of their commits.</param>
    /// <returns>All states. In the last one, every key with a lifetime has expired.</returns>
    public static List<StoreModel> Check(IReadOnlyList<StoreCall> calls, IEnumerable<(int Call, long Time)> marks)
    {
        List<StoreModel> states = [StoreModel.Empty];
        Dictionary<int, int> positions = [];
        Dictionary<int, StoreCall> writers = []; // by the position of the state that they leave
        foreach ((int number, long time) in marks)
        {
            StoreCall call = calls[number];
            ExpireUntil(time);
            Rule.Holds(positions.TryAdd(call.Number, states.Count), $"{call} has taken effect twice");
            Rule.Holds(!call.IsRefused, $"{call} has taken effect, although it was refused");
            (string outcome, StoreModel? next) = states[^1].Run(call.Program, time);
            bool isRight = next is not null && (call.Outcome ?? outcome) == outcome;
            Rule.Holds(isRight, $"{call} has written, but in the order of the commits it gives {outcome}");
            writers[states.Count] = call;
            states.Add(next!);
        }

        ExpireUntil(long.MaxValue);
        PriorityQueue<int, long> running = new(); // positions, by the ends of their calls
        int passed = 0;
        foreach (StoreCall call in calls)
        {
            while (running.TryPeek(out _, out long ended) && ended < call.Began)
                passed = Math.Max(passed, running.Dequeue());

            if (positions.TryGetValue(call.Number, out int position))
                Rule.Holds(position > passed, $"{call} has taken effect before a call that had ended earlier");
            else if (call.Outcome is not null)
                position = FindState(call, passed);

            running.Enqueue(position, call.Ended);
        }

        return states;

        void ExpireUntil(long time)
        {
            while (states[^1].AfterNextExpiry(time) is { } next)
                states.Add(next);
        }

        // The earliest state that fits leaves the most choice for later calls.
        int FindState(StoreCall call, int from)
        {
            int position = from;
            while (states[position].Run(call.Program) != (call.Outcome, null))
            {
                long nextBegan = writers.GetValueOrDefault(position + 1)?.Began ?? 0; // an expiry may come at any time
                bool hasLater = position + 1 < states.Count && nextBegan < call.Ended;
                Rule.Holds(hasLater, $"{call} has written nothing, and no state of its time gives that outcome");
                position++;
            }

            return position;
        }
    }
}
