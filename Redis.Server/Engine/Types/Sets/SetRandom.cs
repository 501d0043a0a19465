using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>
/// SPOP and SRANDMEMBER. The random generator is deterministic, so every replica picks the same members.
/// </summary>
internal static class SetRandom
{
    // As in Redis, if the popped members outnumber the rest by this factor, the rest are copied to a new set.
    private const long RebuildFactor = 5;

    // A member takes at most this much more in a reply than in its set, as the longest integer does.
    private const long MaxReplyOverhead = 32;

    public static void SPop(CommandContext context, CommandArgs args)
    {
        if (args.Count > 3)
        {
            context.Reply.Error(Errors.Syntax);
            return;
        }
        long count = 1;
        bool hasCount = args.Count == 3;
        if (hasCount && !context.TryInteger(args[2], 0, long.MaxValue, out count, Errors.NotPositive))
            return;
        if (!context.TryWrite(args[1], out SetValue? set))
            return;
        if (hasCount)
            PopMany(context, args[1], set, count);
        else if (set == null)
            context.Reply.Null();
        else
            PopOne(context, args[1], set);
    }

    public static void SRandMember(CommandContext context, CommandArgs args)
    {
        if (args.Count > 3)
        {
            context.Reply.Error(Errors.Syntax);
            return;
        }
        long count = 0;
        bool hasCount = args.Count == 3;
        if (hasCount && !TryParseCount(context, args[2], out count))
            return;
        if (!context.TryRead(args[1], out SetValue? set))
            return;
        if (hasCount)
            ReplyMany(context, set, count);
        else if (set == null)
            context.Reply.Null();
        else
            context.Reply.BulkString(set[context.Step.Random.Next(set.Count)]);
    }

    private static bool TryParseCount(CommandContext context, ReadOnlySpan<byte> argument, out long count)
    {
        if (!context.TryInteger(argument, out count))
            return false;
        if (count != long.MinValue)
            return true;
        context.Reply.Error(
            "ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807"u8);
        return false;
    }

    private static void PopOne(CommandContext context, ReadOnlySpan<byte> key, SetValue set)
    {
        int index = context.Step.Random.Next(set.Count);
        context.Reply.BulkString(set[index]);
        if (context.IsReplyLost)
            return;
        Remove(context, set, index);
        SetCommands.OnMembersRemoved(context, key, set, "spop"u8);
    }

    private static void PopMany(CommandContext context, ReadOnlySpan<byte> key, SetValue? set, long count)
    {
        if (set == null || count == 0)
        {
            context.Reply.SetHeader(0);
            return;
        }
        if (count >= set.Count)
        {
            SetCommands.ReplyAll(context.Reply, set);
            if (context.IsReplyLost)
                return;
            context.Keyspace.Notify(EventClass.Set, "spop"u8, key);
            context.Keyspace.Remove(key);
            context.Keyspace.SignalModified(key, EventClass.Generic, "del"u8);
            return;
        }

        // Redis replicas cannot repeat the random choice, so they receive the popped members. Charge that memory.
        context.Budget.ChargeEffect(set.CountedBytes / set.Count * count);
        context.Reply.SetHeader((int)count);
        if (set.CountedBytes + ((count + 1) * MaxReplyOverhead) > context.Request.ScriptReply?.MaxLength)
        {
            ReplyThenRemove(context, key, set, (int)count);
            return;
        }

        if ((set.Count - count) * RebuildFactor <= count)
        {
            PopAllBut(context, key, set, (int)(set.Count - count));
            return;
        }

        for (; count > 0; count--)
        {
            int index = context.Step.Random.Next(set.Count);
            context.Reply.BulkString(set[index]);
            Remove(context, set, index);
        }
        SetCommands.OnMembersRemoved(context, key, set, "spop"u8);
    }

    /// <summary>Chooses all members before it removes one, because the reply may be too long for the script.</summary>
    private static void ReplyThenRemove(CommandContext context, ReadOnlySpan<byte> key, SetValue set, int count)
    {
        int[] chosen = [.. Sample.Distinct(context, count, set.Count)];
        foreach (int index in chosen)
            context.Reply.BulkString(set[index]);
        if (context.IsReplyLost)
            return;

        // A removal changes no lower index.
        Array.Sort(chosen);
        for (int at = count - 1; at >= 0; at--)
            Remove(context, set, chosen[at]);
        SetCommands.OnMembersRemoved(context, key, set, "spop"u8);
    }

    private static void Remove(CommandContext context, SetValue set, int index)
    {
        context.Step.Effects?.OnMemberPopped(set[index]);
        set.RemoveAt(index);
    }

    /// <summary>Pops most members by rebuilding the set from the rest, which may turn it back into an intset.</summary>
    private static void PopAllBut(CommandContext context, ReadOnlySpan<byte> key, SetValue set, int remaining)
    {
        bool[] stays = new bool[set.Count];
        Span<byte> scratch = stackalloc byte[Numbers.MaxIntegerLength];
        SetValue? rest = null;
        foreach (int index in Sample.Distinct(context, remaining, set.Count))
        {
            stays[index] = true;
            rest ??= SetValue.CreateFor(set[index].AsText(scratch), context.Options);
            rest.Add(set[index], context.Options);
        }

        for (int index = 0; index < stays.Length; index++)
        {
            if (stays[index])
                continue;
            context.Reply.BulkString(set[index]);
            context.Step.Effects?.OnMemberPopped(set[index]);
        }

        context.Keyspace.FindForWrite(key, out int entry); // only to get the key's index
        context.Keyspace.Store(entry, new RedisValue(rest!));
        context.Keyspace.SignalModified(key, EventClass.Set, "spop"u8);
    }

    private static void ReplyMany(CommandContext context, SetValue? set, long count)
    {
        if (set == null || count == 0)
        {
            context.Reply.EmptyArray();
            return;
        }
        if (count < 0)
        {
            context.Reply.ArrayHeader((int)Math.Min(-count, int.MaxValue));

            // A negative count allows repeats. Nodes that discard the reply (IsMuted) skip the loop below. The loop
            // therefore draws from its own fork, so that the replicated generator stays in step on all nodes.
            DeterministicRandom random = context.Step.ForkRandomForReply();
            for (; count < 0 && !context.Reply.IsMuted; count++)
                context.Reply.BulkString(set[random.Next(set.Count)]);
            return;
        }
        if (count >= set.Count)
        {
            context.Reply.ArrayHeader(set.Count);
            for (int index = 0; index < set.Count; index++)
                context.Reply.BulkString(set[index]);
            return;
        }
        context.Reply.ArrayHeader((int)count);
        foreach (int index in Sample.Distinct(context, (int)count, set.Count))
            context.Reply.BulkString(set[index]);
    }
}
