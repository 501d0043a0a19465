using System.Collections.Concurrent;
using System.Text;
using System.Text.RegularExpressions;
using Redis.Server.Engine.Commands;
using Redis.Server.Protocol;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Modules.Sharding;

/// <summary>A generated request whose reply follows from the values of its keys alone.</summary>
/// <param name="Request">With the key names of its family.</param>
/// <param name="Keys">The positions of its keys.</param>
/// <param name="Writes">Whether it may change them.</param>
internal sealed partial record SlotRequest(Request Request, int[] Keys, bool Writes)
{
    private static readonly ConcurrentDictionary<(string Family, int Pool), SlotRequest[]> Pools = [];

    /// <summary>The suitable requests among those that the differential tests generate for a family.</summary>
    public static SlotRequest[] Sample(CommandFamily family, int pool) => Pools.GetOrAdd((family.Name, pool), _ =>
        [.. Workload.Sample(family, pool).Where(IsRepeatable).Select(Of).OfType<SlotRequest>()]);

    /// <summary>Null for a request that is malformed, has no key, or blocks.</summary>
    public static SlotRequest? Of(Request request)
    {
        byte[] frame = TestClient.Encode(request);
        RequestParser parser = new();
        parser.Parse(frame, out _);
        CommandArgs args = parser.Args(frame);
        List<KeyPosition> keys = [];
        return Workload.Table.Lookup(args) is { } command && command.Accepts(args.Count)
            && (!command.Has(CommandFlags.Blocking) || request.Name[0] == 'x')
            && KeyFinder.TryFind(command, args, keys) && keys.Count > 0
                ? new SlotRequest(request, [.. keys.Select(key => key.Position)], command.MayWrite) : null;
    }

    private static bool IsRepeatable(Request request) => !Unrepeatable().IsMatch(request.Name)
        && (request.Name != "xpending" || request.Args.Length == 3)
        && !request.Args.Any(arg => UnrepeatableOption().IsMatch(Encoding.Latin1.GetString(arg)));

    // What depends on the time, on chance, on another database, or on an encoding that a move may change.
    [GeneratedRegex("expire|ttl|etex|increx|claim|xinfo|rand|spop|^move|scan|sort|dump|restore|object|memory|pfcount")]
    private static partial Regex Unrepeatable();

    [GeneratedRegex(@"^(ex|px|exat|pxat|block|claim|idmp.*|\*|db|~)$", RegexOptions.IgnoreCase)]
    private static partial Regex UnrepeatableOption();
}
