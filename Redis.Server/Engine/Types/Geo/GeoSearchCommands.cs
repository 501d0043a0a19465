using System.Runtime.InteropServices;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>GEOSEARCH, GEOSEARCHSTORE and the older GEORADIUS commands.</summary>
internal static class GeoSearchCommands
{
    private const KeyFlags Reads = KeyFlags.ReadOnly | KeyFlags.Access;
    private const KeyFlags Stores = KeyFlags.Overwrite | KeyFlags.Update;
    private const CommandFlags MayStore = CommandFlags.Write | CommandFlags.DenyOom | CommandFlags.MovableKeys;

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new("geosearch", -7, CommandFlags.ReadOnly, AclCategories.Geo, GeoSearch, Keys.At(1, Reads)),
        new("geosearchstore", -8, CommandFlags.Write | CommandFlags.DenyOom, AclCategories.Geo, GeoSearchStore,
            Keys.At(1, Stores), Keys.At(2, Reads)) { Effect = EffectForm.Stored },
        new("georadius", -6, MayStore, AclCategories.Geo, GeoRadius,
            Keys.At(1, Reads), Keys.AfterKeyword("STORE", 6, Stores), Keys.AfterKeyword("STOREDIST", 6, Stores))
        { Effect = EffectForm.Stored, KeyParser = static (args, keys) => ParseKeys(args, firstOption: 6, keys) },
        new("georadius_ro", -6, CommandFlags.ReadOnly, AclCategories.Geo, GeoRadiusReadOnly, Keys.At(1, Reads)),
        new("georadiusbymember", -5, MayStore, AclCategories.Geo, GeoRadiusByMember,
            Keys.At(1, Reads), Keys.AfterKeyword("STORE", 5, Stores), Keys.AfterKeyword("STOREDIST", 5, Stores))
        { Effect = EffectForm.Stored, KeyParser = static (args, keys) => ParseKeys(args, firstOption: 5, keys) },
        new("georadiusbymember_ro", -5, CommandFlags.ReadOnly, AclCategories.Geo, GeoRadiusByMemberReadOnly,
            Keys.At(1, Reads)),
    ];

    public static void GeoSearch(CommandContext context, CommandArgs args) => Run(context, args, GeoQueryKind.Search);

    public static void GeoSearchStore(CommandContext context, CommandArgs args) =>
        Run(context, args, GeoQueryKind.SearchStore);

    public static void GeoRadius(CommandContext context, CommandArgs args) => Run(context, args, GeoQueryKind.Radius);

    public static void GeoRadiusReadOnly(CommandContext context, CommandArgs args) =>
        Run(context, args, GeoQueryKind.RadiusReadOnly);

    public static void GeoRadiusByMember(CommandContext context, CommandArgs args) =>
        Run(context, args, GeoQueryKind.RadiusByMember);

    public static void GeoRadiusByMemberReadOnly(CommandContext context, CommandArgs args)
        => Run(context, args, GeoQueryKind.RadiusByMemberReadOnly);

    /// <summary>
    /// Extracts the source key and the keys of the last STORE and the last STOREDIST. If both options are given, the
    /// command writes only to the key that comes later.
    /// </summary>
    private static bool ParseKeys(CommandArgs args, int firstOption, List<KeyPosition> keys)
    {
        int store = 0, storeDistance = 0;
        for (int i = firstOption; i + 1 < args.Count; i++)
        {
            if (args.Is(i, "store"u8))
                store = ++i;
            else if (args.Is(i, "storedist"u8))
                storeDistance = ++i;
        }

        keys.Add(new KeyPosition(1, Reads));
        if (store > 0)
            keys.Add(new KeyPosition(store, Stores));
        if (storeDistance > 0)
            keys.Add(new KeyPosition(storeDistance, Stores));
        return true;
    }

    private static void Run(CommandContext context, CommandArgs args, GeoQueryKind kind)
    {
        int sourceIndex = kind == GeoQueryKind.SearchStore ? 2 : 1;
        if (!context.TryRead(args[sourceIndex], out SortedSetValue? source)
            || !GeoQuery.TryRead(context, args, kind, source, out GeoQuery query))
        {
            return;
        }

        GeoShape shape = query.Shape with { Trigonometry = new GeoTrigonometry(context.Version) };
        List<GeoMatch> matches = source == null ? [] : Search(context, source, query, shape);
        int count = (int)Math.Min(matches.Count, query.HasCount ? query.Count : int.MaxValue);
        if (query.Order != GeoOrder.Unsorted)
            Sort(matches, shape, query.Order, count, context.Version);
        ReadOnlySpan<GeoMatch> wanted = CollectionsMarshal.AsSpan(matches)[..count];
        if (!query.IsStored)
            Reply(context, query, shape, wanted);
        else
            Store(context, args[query.StoreKeyIndex], query, shape, wanted, kind);
    }

    private static List<GeoMatch> Search(CommandContext context, SortedSetValue source, GeoQuery query, GeoShape shape)
    {
        List<GeoMatch> matches = [];
        GeoHash last = default;

        // A member's score is its geohash, so each grid cell that the shape touches is one range of scores.
        foreach (GeoHash cell in shape.Cells())
        {
            // For a huge shape, neighbouring cells wrap around the world and coincide.
            if (cell.IsNone || cell == last)
                continue;
            if (query.IsAny && matches.Count >= query.Count)
                break;
            SearchCell(source, cell, shape, query.IsAny ? query.Count : long.MaxValue, matches, context);
            last = cell;
        }

        return matches;
    }

    private static void SearchCell(SortedSetValue source, GeoHash cell, GeoShape shape, long limit,
        List<GeoMatch> matches, CommandContext context)
    {
        // Each match is charged to the memory budget. Each examined member is charged to a calling script, as a number
        // of Lua instructions.
        const int bytesPerMatch = 176; // in a list that doubles, with the header of the member's array
        const int workPerMember = 30;
        RankRange ranks = source.Within(
            new ScoreRange(cell.FirstScore, IsMinExcluded: false, cell.EndScore, IsMaxExcluded: true));
        if (ranks.Count == 0)
            return;
        SortedSetCursor cursor = source.Seek(ranks.First);
        for (int left = ranks.Count; left > 0 && matches.Count < limit; left--)
        {
            context.Request.Work += workPerMember;
            double score = cursor.Score;
            if (shape.Contains(GeoHash.PointOf(score), out double chord))
            {
                context.Budget.ChargeTemporary(bytesPerMatch + (long)cursor.Member.Text.Length);
                matches.Add(new GeoMatch(cursor.Member.ToArray(), score, chord, DiscoveryOrder: matches.Count));
            }

            if (left > 1)
                cursor.MoveNext();
        }
    }

    /// <summary>
    /// Sorts by distance. Equal distances normally keep the order in which they were found. But if COUNT cuts the
    /// result short, Redis uses an unstable partial sort. This method reproduces that sort in order to select the same
    /// members as Redis, provided that all nodes of the Raft group support it.
    /// </summary>
    private static void Sort(List<GeoMatch> matches, GeoShape shape, GeoOrder order, int wanted, int groupVersion)
    {
        int sign = order == GeoOrder.NearestFirst ? 1 : -1;
        Span<GeoMatch> unsorted = CollectionsMarshal.AsSpan(matches);
        if (wanted < matches.Count && groupVersion >= GroupVersion.RedisTieOrder)
            new PartialSort<GeoMatch>(unsorted, Compare, CompareStable).Run(0, wanted - 1);
        else
            matches.Sort(CompareStable);

        int Compare(GeoMatch a, GeoMatch b)
        {
            if (GeoRuler.IsClearlyShorter(a.Chord, b.Chord))
                return -sign;
            if (GeoRuler.IsClearlyShorter(b.Chord, a.Chord))
                return sign;
            return a.Score == b.Score ? 0 : sign * shape.DistanceTo(a.Score).CompareTo(shape.DistanceTo(b.Score));
        }

        int CompareStable(GeoMatch a, GeoMatch b)
        {
            int byDistance = Compare(a, b);
            return byDistance != 0 ? byDistance : a.DiscoveryOrder - b.DiscoveryOrder;
        }
    }

    private static void Reply(CommandContext context, GeoQuery query, GeoShape shape, ReadOnlySpan<GeoMatch> matches)
    {
        RespWriter reply = context.Reply;
        int extras = (query.WithDistance ? 1 : 0) + (query.WithHash ? 1 : 0) + (query.WithPoint ? 1 : 0);
        reply.ArrayHeader(matches.Length);
        foreach (ref readonly GeoMatch match in matches)
        {
            if (extras > 0)
                reply.ArrayHeader(extras + 1);
            reply.BulkString(match.Member);
            if (query.WithDistance)
            {
                if (!GeoRuler.TryEstimateForReply(match.Chord, query.Unit, out double distance))
                    distance = shape.DistanceTo(match.Score) / query.Unit;
                GeoArguments.ReplyDistance(reply, distance);
            }

            if (query.WithHash)
                reply.Integer((long)match.Score);
            if (query.WithPoint)
                GeoArguments.ReplyPoint(context, GeoHash.PointOf(match.Score));
        }
    }

    private static void Store(
        CommandContext context, ReadOnlySpan<byte> key, GeoQuery query, GeoShape shape, ReadOnlySpan<GeoMatch> matches,
        GeoQueryKind kind)
    {
        if (matches.Length > 0)
        {
            int longest = 0;
            foreach (ref readonly GeoMatch match in matches)
                longest = Math.Max(longest, match.Member.Length);
            context.Budget.OnReplacing(context.Keyspace, key);
            SortedSetValue set = SortedSetValue.Create(context.Options, matches.Length, longest);
            foreach (ref readonly GeoMatch match in matches)
            {
                context.Budget.ChargeResult(set, match.Member.Length);
                set.Set(match.Member, query.StoresDistance ? shape.DistanceTo(match.Score) / query.Unit : match.Score,
                    context.Options);
            }

            context.Budget.ChargeEffect(set.CountedBytes); // for the copy that Redis replicas receive
            context.Keyspace.Set(key, new RedisValue(set));
            context.Keyspace.SignalModified(
                key, EventClass.SortedSet, kind == GeoQueryKind.SearchStore ? "geosearchstore"u8 : "georadiusstore"u8);
        }
        else if (context.Keyspace.Remove(key))
        {
            context.Keyspace.SignalModified(key, EventClass.Generic, "del"u8);
        }

        context.Reply.Integer(matches.Length);
    }

    private readonly record struct GeoMatch(byte[] Member, double Score, double Chord, int DiscoveryOrder);
}
