using System.Text.Json;
using System.Text.Json.Serialization.Metadata;

namespace Raft.Storage.Typed;

/// <summary>
/// Digests the public fields and properties of a state, computed ones too, without those that another build lacks.
/// </summary>
/// <param name="json">Options that write the public members.</param>
/// <param name="state">The type of the state.</param>
internal sealed class PublicMembers(JsonSerializerOptions json, Type state)
{
    /// <summary>Names each member as "class.member".</summary>
    public HashSet<string> List()
    {
        HashSet<string> names = [];

        // Resolving a contract resolves those of all the types that it declares.
        TryResolve(type => names.UnionWith(type.Properties.Select(member => NameOf(type, member))));
        return names;
    }

    /// <summary>Returns a function whose digest is null if the state cannot be written.</summary>
    /// <param name="earlier">The <see cref="List"/> of the other build.</param>
    public Func<object?, UInt128?> DigestWithoutAdded(string[] earlier)
    {
        HashSet<string> classes = [.. earlier.Select(ClassOf)];
        HashSet<string> members = [.. earlier.Select(MemberOf)];

        // An unknown class may be a renamed one, so only the names of its members can tell.
        HashSet<string> added = [.. List().Except(earlier)
            .Where(name => classes.Contains(ClassOf(name)) || !members.Contains(MemberOf(name)))];
        JsonTypeInfo? contract = TryResolve(type =>
        {
            foreach (JsonPropertyInfo member in type.Properties.Where(member => added.Contains(NameOf(type, member))))
                member.Get = null;
        });
        return value => contract is null ? null : TryDigest(value, contract);
    }

    // Naming policies change only the case and the separators.
    private static string NameOf(JsonTypeInfo type, JsonPropertyInfo member) =>
        $"{type.Type.Name}.{string.Concat(member.Name.Where(char.IsLetterOrDigit)).ToUpperInvariant()}";

    private static string ClassOf(string name) => name.Split('.')[0];

    private static string MemberOf(string name) => name.Split('.')[^1];

    private static UInt128? TryDigest(object? value, JsonTypeInfo contract)
    {
        try
        {
            return JsonDigest.Of(JsonSerializer.SerializeToUtf8Bytes(value, contract));
        }
        catch (Exception exception) when (exception is not OutOfMemoryException)
        {
            return null; // the state has a cycle, or a property has thrown
        }
    }

    private JsonTypeInfo? TryResolve(Action<JsonTypeInfo> visit)
    {
        try
        {
            IJsonTypeInfoResolver resolver = json.TypeInfoResolver!.WithAddedModifier(visit);
            JsonSerializerOptions options = new(json) { TypeInfoResolver = resolver };
            options.MakeReadOnly();
            return options.GetTypeInfo(state);
        }
        catch (Exception exception) when (exception is not OutOfMemoryException)
        {
            return null; // System.Text.Json does not support one of the types
        }
    }
}
