using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using System.Runtime.Serialization;
using System.Text.Json.Serialization;

namespace Raft.Storage.Typed;

/// <summary>The serialization callbacks of a type: System.Text.Json's interfaces, or else the attributes.</summary>
[UnconditionalSuppressMessage("Trimming", "IL2070", Justification = "The manual recommends the interfaces.")]
internal sealed record Callbacks(
    Action<object>? OnSerializing, Action<object>? OnSerialized, Action<object>? OnDeserializing,
    Action<object>? OnDeserialized)
{
    /// <summary>Null if the type has none.</summary>
    public static Callbacks? Of(Type type) => new Callbacks(
        Find<IJsonOnSerializing, OnSerializingAttribute>(type, value => value.OnSerializing()),
        Find<IJsonOnSerialized, OnSerializedAttribute>(type, value => value.OnSerialized()),
        Find<IJsonOnDeserializing, OnDeserializingAttribute>(type, value => value.OnDeserializing()),
        Find<IJsonOnDeserialized, OnDeserializedAttribute>(type, value => value.OnDeserialized()))
        is not (null, null, null, null) and var found ? found : null;

    // A class that has both serves two serializers, and expects only one of them to call.
    private static Action<object>? Find<TInterface, TAttribute>(Type type, Action<TInterface> call)
    {
        if (type.IsAssignableTo(typeof(TInterface)))
            return value => call((TInterface)value);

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
