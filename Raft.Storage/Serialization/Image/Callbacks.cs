using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using System.Runtime.Serialization;
using System.Text.Json.Serialization;

namespace Raft.Storage.Serialization;

/// <summary>
/// The methods of a program's class that run before and after its objects are serialized or deserialized. Each comes
/// from an interface such as IJsonOnDeserialized, or else has an attribute such as [OnDeserialized].
/// </summary>
[UnconditionalSuppressMessage("Trimming", "IL2070", Justification = "The manual recommends the interfaces.")]
internal sealed record Callbacks(
    Action<object>? OnSerializing, Action<object>? OnSerialized, Action<object>? OnDeserializing,
    Action<object>? OnDeserialized)
{
    private const string Cure = "Private fields are stored too, so mark what the method computes with [JsonIgnore]. "
        + "To change stored members on purpose, implement IJsonOnDeserialized instead.";

    /// <summary>Null if the type has none.</summary>
    public static Callbacks? Of(Type type, ShapeCatalog catalog)
    {
        Callbacks found = new(
            Find<IJsonOnSerializing, OnSerializingAttribute>(type, catalog, value => value.OnSerializing()),
            Find<IJsonOnSerialized, OnSerializedAttribute>(type, catalog, value => value.OnSerialized()),
            Find<IJsonOnDeserializing, OnDeserializingAttribute>(type, catalog, value => value.OnDeserializing()),
            Find<IJsonOnDeserialized, OnDeserializedAttribute>(type, catalog, value => value.OnDeserialized()));
        return found is not (null, null, null, null) ? found : null;
    }

    /// <summary>Calls <see cref="OnDeserialized"/> on an object that has been read.</summary>
    /// <remarks>
    /// A method with the attribute was often written for a serializer that skips private fields, and release 0.5.0
    /// never called it. Here the private fields are already restored, and such a method might add their content a
    /// second time. So the stored values are compared before and after the call, and must be equal.
    /// </remarks>
    /// <param name="target">The object.</param>
    /// <param name="shape">Describes how its class is stored.</param>
    /// <param name="catalog">Has such a description for every type.</param>
    /// <param name="lacksMembers">Whether the class has gained members, which the callback may have to fill.</param>
    /// <exception cref="SerializationException">Such a method has failed, or has changed stored values.</exception>
    public void Complete(object target, ObjectShape shape, ShapeCatalog catalog, bool lacksMembers)
    {
        // The check is skipped if the callback may change values on purpose (it is the interface's, or has new members
        // to fill), or if the class comes from a package.
        if (target is IJsonOnDeserialized || lacksMembers || shape.Package is { IsForeign: true })
        {
            OnDeserialized!(target);
            return;
        }

        // A row is the JSON of one object's stored values. If it cannot be written, nothing is compared.
        ReadOnlyMemory<byte>? stored = DigestWriter.TryWriteRow(catalog, target, shape);
        try
        {
            OnDeserialized!(target);
        }
        catch (TargetInvocationException exception) when (exception.InnerException is not OutOfMemoryException)
        {
            throw new SerializationException(
                $"{Subject()} throws '{exception.InnerException?.Message}'. {Cure}", exception);
        }

        // OnDeserialized may have unpacked what OnSerializing packs, so pack the object again for the comparison.
        OnSerializing?.Invoke(target);
        ReadOnlyMemory<byte>? found = DigestWriter.TryWriteRow(catalog, target, shape);
        OnSerialized?.Invoke(target);

        // Different bytes may only mean another order of elements, which the digests ignore.
        if (stored is { } before && found is { } after && !before.Span.SequenceEqual(after.Span)
            && JsonDigest.Of(before.Span) != JsonDigest.Of(after.Span))
        {
            throw new SerializationException($"{Subject()} changes stored values. {Cure}");
        }

        string Subject() => $"The [OnDeserialized] method of {shape.Type.DisplayName()}";
    }

    // The interface takes precedence over the attribute. A class that has both supports two serializers, and expects
    // only one of the two methods to be called.
    private static Action<object>? Find<TInterface, TAttribute>(
        Type type, ShapeCatalog catalog, Action<TInterface> call)
    {
        if (type.IsAssignableTo(typeof(TInterface)))
            return value => call((TInterface)value);

        // The methods of base classes run first. Each gets the default value for its StreamingContext.
        Action<object>? all = null;
        foreach (MethodInfo method in type.SelfAndBases().Where(level => !level.IsFramework()).Reverse()
            .SelectMany(level => level.GetMethods(TypeFacts.Declared))
            .Where(method => method.IsDefined(typeof(TAttribute), inherit: false)))
        {
            all += value => method.Invoke(value, new object?[method.GetParameters().Length]);
        }

        return all;
    }
}
