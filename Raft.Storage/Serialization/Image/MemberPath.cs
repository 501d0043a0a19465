using System.Reflection;
using System.Runtime.Serialization;

namespace Raft.Storage.Serialization;

/// <summary>
/// Builds a path such as "Shop.Latest.Amount" for the message of a serialization error. Each level of the recursion
/// calls Prepend in an exception filter, so no path is built unless something throws.
/// </summary>
internal sealed class MemberPath
{
    private const int MaxParts = 12;

    private string _path = "";
    private int _parts;

    /// <summary>The type at which the path begins, if that is not the root.</summary>
    public Type? Start { get; set; }

    /// <summary>Adds a part such as ".Amount". Returns false, so that the calling filter never catches.</summary>
    public bool Prepend(string part)
    {
        // Parts arrive from the innermost member outwards. One ellipsis stands for all those beyond MaxParts.
        _path = ++_parts <= MaxParts ? part + _path : _parts == MaxParts + 1 ? $"…{_path}" : _path;
        return false;
    }

    public string From(Type root) => (Start ?? root).DisplayName() + _path;

    public SerializationException Describe(Type root, Exception cause, string advice = "") => new(
        $"{From(root)}: {(cause is TargetInvocationException ? cause.InnerException! : cause).Message}{advice}",
        cause);
}
