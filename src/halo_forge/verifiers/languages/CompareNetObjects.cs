// Our replacement for the library CompareNETObjects; csharp.py appends it.
namespace KellermanSoftware.CompareNetObjects {
    using System.Collections;
    using System.Linq;
    public class ComparisonResult { public bool AreEqual { get; set; } }
    public class CompareLogic {
        public ComparisonResult Compare(object a, object b) { return new ComparisonResult { AreEqual = Same(a, b) }; }
        static bool Same(object a, object b) {
            if (a == null || b == null) return a == b;
            var type = a.GetType();
            if (type != b.GetType()) return false;
            if (a is string || a is decimal || type.IsPrimitive || type.IsEnum) return a.Equals(b);
            if (a is IDictionary) {
                IDictionary x = (IDictionary)a, y = (IDictionary)b;
                return x.Count == y.Count && x.Keys.Cast<object>().All(key => y.Contains(key) && Same(x[key], y[key]));
            }
            if (a is IEnumerable) {
                var x = ((IEnumerable)a).Cast<object>().ToList();
                var y = ((IEnumerable)b).Cast<object>().ToList();
                if (x.Count != y.Count) return false;
                var isSet = type.GetInterfaces().Any(one => one.Name == "ISet`1");
                if (isSet) return x.All(one => y.Any(two => Same(one, two)));
                return x.Zip(y, Same).All(same => same);
            }
            var properties = type.GetProperties().Where(one => one.GetIndexParameters().Length == 0).ToList();
            var fields = type.GetFields().Where(one => !one.IsStatic).ToList();
            if (properties.Count + fields.Count == 0) return a.Equals(b);
            return properties.All(one => Same(one.GetValue(a, null), one.GetValue(b, null)))
                && fields.All(one => Same(one.GetValue(a), one.GetValue(b)));
        }
    }
}
