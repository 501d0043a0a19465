using System.Runtime.CompilerServices;

namespace Redis.Server.Engine.Commands;

/// <summary>
/// Lets a feature attach its own state (a "part") to an owner such as a <see cref="CommandContext"/>, without the owner
/// knowing the feature. It works like a dictionary from type to instance, but each type has a fixed array index.
/// </summary>
internal sealed class AttachedParts<TOwner>(TOwner owner)
{
    private object?[] _parts = new object?[16];

    /// <summary>Returns the instance of a type, and creates it on first use.</summary>
    public T Get<T>(Func<TOwner, T> create)
        where T : class
    {
        int place = Place<T>.Index;
        return place < _parts.Length && _parts[place] is { } part ? Unsafe.As<T>(part) : Add(place, create(owner));
    }

    private T Add<T>(int place, T part)
        where T : class
    {
        if (place >= _parts.Length)
            Array.Resize(ref _parts, 2 * place);

        _parts[place] = part;
        return part;
    }

    /// <summary>The array index of a type, assigned when the type is first used.</summary>
    private static class Place<T>
    {
        public static readonly int Index = PartTypes.Next();
    }
}

/// <summary>Assigns each type an index into the array of parts.</summary>
internal static class PartTypes
{
    private static int _types;

    public static int Next() => Interlocked.Increment(ref _types) - 1;
}
