using System.Runtime.InteropServices;
using Raft.Storage.Serialization;

namespace Raft.Storage.StateMachines;

/// <summary>
/// The hash of the stored fields of one value, by which the check of a deploy compares states. The value is walked
/// without being serialized, and without recursion, so it may have any size and depth.
/// </summary>
/// <remarks>
/// <para>
/// Whether equal objects are one instance does not count, because a restore or a new build may share them differently.
/// An object is therefore hashed for each path to it. The hashes of the costly ones are remembered, which keeps the
/// time linear in the number of references.
/// </para>
/// <para>
/// A cycle is cut where it returns to an enclosing object, so the hashes in it depend on where the walk has entered it.
/// A value with a cycle is therefore walked again, with its hash tables in an order that all processes share.
/// </para>
/// </remarks>
internal sealed class FieldDigest
{
    private const int CostlySteps = 64;
    private const long Cycle = -5;

    private readonly ValueParts _parts;
    private readonly Stack<Frame> _open = [];
    private readonly Dictionary<object, int> _depthsOfOpen = new(ReferenceEqualityComparer.Instance);
    private readonly Dictionary<object, long> _costly = new(ReferenceEqualityComparer.Instance);

    // For each member, the sum of the hashes of its values, and the greatest depth at which it was met.
    private readonly Dictionary<Slot, (long Sum, int Depth)> _members = [];
    private long _steps;

    private FieldDigest(ValueParts parts) => _parts = parts;

    public long Hash { get; private set; }

    /// <summary>False if the value has a part whose content is unknown, and so is missing from the hash.</summary>
    public bool IsComplete => !_parts.HasMetUnknown;

    public static FieldDigest Of(object? value, Place root, DigestRules rules)
    {
        ValuePart whole = new(ValueHash.Anywhere, value, root, rules.IgnoresOrder(root));
        FieldDigest digest = new(new ValueParts(rules, sortsTables: false));
        if (digest.TryWalk(whole, stopsAtCycle: true))
            return digest;

        digest = new(new ValueParts(rules, sortsTables: true));
        digest.TryWalk(whole, stopsAtCycle: false);
        return digest;
    }

    /// <summary>Names the innermost member of the program whose values differ; null if there is none.</summary>
    public string? FindDifference(FieldDigest other) => _members
        .Where(member => !member.Key.Field.DeclaringType!.IsFramework())
        .Where(member => other._members.GetValueOrDefault(member.Key, member.Value).Sum != member.Value.Sum)
        .OrderByDescending(member => member.Value.Depth)
        .Select(member => member.Key.Field.DeclaringType!.DisplayName() + member.Key.Name)
        .FirstOrDefault();

    private bool TryWalk(ValuePart whole, bool stopsAtCycle)
    {
        try
        {
            Enter(whole);
            while (_open.TryPeek(out Frame? frame))
            {
                if (!frame.Parts.MoveNext())
                    Leave();
                else if (!Enter(frame.Parts.Current) && stopsAtCycle)
                    return false;
            }

            return true;
        }
        finally
        {
            // This runs the OnSerialized of the open objects. The table would keep the value alive.
            while (_open.TryPop(out Frame? frame))
                frame.Parts.Dispose();

            _costly.Clear();
        }
    }

    /// <summary>Adds a part to its holder's hash, or opens it. False if it closes a cycle.</summary>
    private bool Enter(ValuePart part)
    {
        _steps++;
        (long seed, object? identity, IEnumerable<ValuePart>? inner) = _parts.Describe(part);
        if (inner is null)
        {
            Add(part, seed);
        }
        else if (identity is not null && _costly.TryGetValue(identity, out long known))
        {
            _steps += CostlySteps; // so that the holder is costly too, as it would be with a copy
            Add(part, known);
        }
        else if (identity is not null && !_depthsOfOpen.TryAdd(identity, _open.Count))
        {
            Add(part, ValueHash.Labeled(Cycle, _open.Count - _depthsOfOpen[identity]));
            return false;
        }
        else
        {
            _open.Push(new Frame(part, identity, inner.GetEnumerator(), _steps) { Sum = seed });
        }

        return true;
    }

    private void Leave()
    {
        Frame frame = _open.Pop();
        frame.Parts.Dispose();
        if (frame.Identity is { } identity)
        {
            _depthsOfOpen.Remove(identity);
            if (_steps - frame.FirstStep >= CostlySteps)
                _costly[identity] = frame.Sum;
        }

        Add(frame.Part, frame.Sum);
    }

    private void Add(in ValuePart part, long hash)
    {
        hash = ValueHash.Labeled(part.Label, hash);
        if (_open.TryPeek(out Frame? holder))
            holder.Sum += hash;
        else
            Hash = hash;

        if (part.Place is Slot slot)
        {
            ref (long Sum, int Depth) member = ref CollectionsMarshal.GetValueRefOrAddDefault(_members, slot, out _);
            member = (member.Sum + hash, Math.Max(member.Depth, _open.Count));
        }
    }

    /// <summary>A value whose parts are being added up.</summary>
    private sealed record Frame(ValuePart Part, object? Identity, IEnumerator<ValuePart> Parts, long FirstStep)
    {
        public long Sum { get; set; }
    }
}
